package main

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"

	"github.com/spf13/cobra"
)

func dbshellCommand() *cobra.Command {
	return &cobra.Command{
		Use: "dbshell SERVICE [-- OPTION...]", Short: "Open the shell of a database", Args: cobra.MinimumNArgs(1),
		Long:    "Runs psql, mariadb or mysql, redis-cli or mongosh on this machine, logged in to the service. Options after -- go to that program.",
		Example: "  stackato dbshell db\n  stackato dbshell db < dump.sql\n  stackato dbshell db -- -c 'SELECT count(*) FROM visits'",
		RunE: func(cmd *cobra.Command, args []string) error {
			return withTunnel(cmd.Context(), args[0], 0, func(ctx context.Context, c credentials) error {
				known := shells(c)
				if len(known) == 0 {
					return fmt.Errorf("this kind of service has no shell; for a client of your own, use: stackato tunnel %s", args[0])
				}
				for _, argv := range known {
					if _, err := exec.LookPath(argv[0]); err == nil {
						return runProgram(ctx, c, append(argv, args[1:]...))
					}
				}
				return fmt.Errorf("%s is not on the PATH: install it, or use another client with: stackato tunnel %s", known[0][0], args[0])
			})
		},
	}
}

// shells are the command lines that can open a service, the best first. Passwords are in the environment.
func shells(c credentials) [][]string {
	port := strconv.Itoa(c.Port)
	return map[string][][]string{
		"postgres": {{"psql"}},
		"mysql": {
			{"mariadb", "--ssl", "--skip-ssl-verify-server-cert", "-h", c.Host, "-P", port, "-u", c.User, "-D", c.Name},
			{"mysql", "--ssl-mode=REQUIRED", "-h", c.Host, "-P", port, "-u", c.User, "-D", c.Name},
		},
		"rediss":  {{"redis-cli", "--tls", "--insecure", "-h", c.Host, "-p", port, "--user", c.User}},
		"mongodb": {{"mongosh", "--nodb", "--shell", "--eval", "db = connect(process.env.SERVICE_URL)"}},
	}[c.scheme]
}
