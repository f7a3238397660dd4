package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/stackato/stackato/internal/atomicfile"
)

func downloadCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "download-backup SERVICE FILE", Short: "Save a backup of a service to a file", Args: cobra.ExactArgs(2),
		Long: `Saves a backup as the engine's own tools wrote it: SQL, an RDB file, an archive of mongodump, JSON or tar.
The file appears only when it is complete. "cf service SERVICE --params" lists the backups.`,
		Example: "  stackato download-backup db db.sql\n  stackato download-backup db db.sql --at 2026-12-17T10:00",
	}
	at := cmd.Flags().String("at", "latest", "take the last backup before this time (UTC)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		return download(ctx, args[0], *at, args[1])
	}
	return cmd
}

func download(ctx context.Context, name, at, file string) error {
	if _, err := os.Lstat(file); err == nil {
		return fmt.Errorf("%s exists: delete it, or choose another name", file)
	}
	s, err := findService(ctx, name)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+"/backups/download?at="+url.QueryEscape(at), http.NoBody)
	if err != nil {
		return err
	}
	if r.Header, err = s.header(ctx); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "Downloading a backup of %s...\n", name)
	client := http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: s.tls, ResponseHeaderTimeout: callWithin}}
	answer, err := client.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return refusal(answer)
	}
	return save(file, answer.Body)
}

// save writes a file whole or not at all.
func save(file string, content io.Reader) error {
	part, err := os.CreateTemp(filepath.Dir(file), filepath.Base(file)+".*.part")
	if err != nil {
		return err
	}
	defer os.Remove(part.Name())
	n, err := io.Copy(part, content)
	if err = errors.Join(err, part.Sync(), part.Close()); err != nil {
		return fmt.Errorf("the download failed after %d bytes, and nothing was saved: %w", n, err)
	}
	if err := atomicfile.Rename(part.Name(), file); err != nil {
		return err
	}
	fmt.Printf("Saved %s (%d bytes).\n", file, n)
	return nil
}
