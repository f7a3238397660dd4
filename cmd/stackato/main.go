// Command stackato is the developer's client for what cf lacks. It uses the log-in and the target of cf.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/spf13/cobra"

	"github.com/stackato/stackato/internal/buildinfo"
)

func main() {
	root := &cobra.Command{
		Use: "stackato", Version: buildinfo.Version, SilenceErrors: true,
		Long: "stackato reaches the data of your services from your own machine.\nIt works in the space that cf targets: run cf login first.",
		// Usage is shown for wrong arguments only.
		PersistentPreRun: func(cmd *cobra.Command, _ []string) { cmd.SilenceUsage = true },
	}
	root.AddCommand(dbshellCommand(), tunnelCommand(), downloadCommand())
	err := root.Execute()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok { // the user's program has said why
		os.Exit(max(exit.ExitCode(), 1))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "stackato:", err)
		os.Exit(1)
	}
}
