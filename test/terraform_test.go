package test

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stackato/stackato/test/doctable"
	"github.com/stackato/stackato/test/moto"
)

// terraform is a copy of terraform/, because the program writes beside the files.
type terraform struct {
	program, dir string
	env          []string
	mirror       string // of providers; "" if they are downloaded
}

// newTerraform takes the program "terraform", or OpenTofu's "tofu".
func newTerraform(t *testing.T, name string) terraform {
	t.Helper()
	program, err := exec.LookPath(name)
	if err != nil {
		t.Skipf("no %s on PATH: https://developer.hashicorp.com/terraform/install, https://opentofu.org/docs/intro/install", name)
	}
	tf := terraform{program: program, dir: filepath.Join(t.TempDir(), "terraform")}
	must(t, os.CopyFS(tf.dir, os.DirFS("../terraform")))
	empty := filepath.Join(t.TempDir(), "terraform.rc")
	must(t, os.WriteFile(empty, nil, 0o600))
	tf.env = append(os.Environ(), "CHECKPOINT_DISABLE=1", "TF_IN_AUTOMATION=1", "TF_CLI_CONFIG_FILE="+empty)
	// Machines without the internet may have a mirror of providers.
	if mirrors, _ := filepath.Glob("/opt/*/registry.terraform.io"); len(mirrors) > 0 {
		tf.mirror = t.TempDir()
		sh(t, `cp -rs "$1" "$2"; cp -rs "$1" "$2/registry.opentofu.org"`, mirrors[0], tf.mirror)
	}
	return tf
}

// initialize runs terraform init. It skips the test only if the provider cannot be downloaded.
func (tf terraform) initialize(t *testing.T, folder string) {
	t.Helper()
	args := []string{"init", "-no-color", "-input=false"}
	if tf.mirror != "" {
		args = append(args, "-plugin-dir="+tf.mirror)
	}
	out, err := tf.run(t, folder, args...)
	if err != nil && tf.mirror == "" && strings.Contains(out, "Failed to query available provider packages") {
		t.Skipf("the AWS provider cannot be had here:\n%s", out)
	} else if err != nil {
		t.Fatalf("%s: %v\n%s", folder, err, out)
	}
}

// run runs terraform in a folder of the copy.
func (tf terraform) run(t *testing.T, folder string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), tf.program, args...)
	cmd.Dir, cmd.Env = filepath.Join(tf.dir, folder), tf.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func examples(t *testing.T) []string {
	t.Helper()
	folders, err := filepath.Glob("../terraform/examples/*")
	must(t, err)
	for i, folder := range folders {
		folders[i] = strings.TrimPrefix(folder, "../terraform/")
	}
	return folders
}

// TestTerraform holds the form of terraform/, its own tests, which play the
// provider, and that each example is valid.
func TestTerraform(t *testing.T) {
	t.Parallel()
	tf := newTerraform(t, "terraform")
	tf.initialize(t, ".")
	if out, err := tf.run(t, ".", "fmt", "-check", "-recursive", "-diff"); err != nil {
		t.Errorf("run terraform fmt -recursive terraform: %v\n%s", err, out)
	}
	if out, err := tf.run(t, ".", "test", "-no-color"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	for _, example := range examples(t) {
		tf.initialize(t, example)
		if out, err := tf.run(t, example, "validate", "-no-color"); err != nil {
			t.Errorf("%s: %v\n%s", example, err, out)
		}
	}
}

// overrides of the examples: volumes may go, as docs/operator/aws.md says for removing
// everything; and moto says that a machine has no groups, though its interface has them,
// and that a template gives its own tags to what it makes, and never frees an address.
const overrides = `
resource "aws_ebs_volume" "keeper" {
  lifecycle {
    prevent_destroy = false
  }
}
resource "aws_instance" "keeper" {
  private_ip = null
  lifecycle {
    ignore_changes = [ami, user_data, vpc_security_group_ids]
  }
}
resource "aws_launch_template" "worker" {
  lifecycle {
    ignore_changes = [tag_specifications]
  }
}
`

// TestTerraformApplies makes each example in an account that moto plays, plans
// again without a difference, changes it and removes it. OpenTofu does that with the largest one.
func TestTerraformApplies(t *testing.T) {
	if os.Getenv("STACKATO_TEST_LONG") != "1" {
		t.Skip("takes minutes: set STACKATO_TEST_LONG=1, or run make test-long")
	}
	for _, example := range examples(t) {
		t.Run(filepath.Base(example), func(t *testing.T) { applies(t, "terraform", example) })
	}
	t.Run("OpenTofu", func(t *testing.T) { applies(t, "tofu", "examples/zones") })
}

func applies(t *testing.T, program, example string) {
	t.Helper()
	t.Parallel() // most of the time they wait
	tf := newTerraform(t, program)
	tf.env = append(tf.env, "AWS_ENDPOINT_URL="+moto.Start(t), "AWS_REGION=eu-west-1", "AWS_DEFAULT_REGION=eu-west-1",
		"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true")
	must(t, os.WriteFile(filepath.Join(tf.dir, "test_override.tf"), []byte(overrides), 0o600))
	vars := []string{"-no-color", "-input=false", "-var", "domain=paas.example.com", "-var", "image=" + firstImage}
	step := func(want int, args ...string) {
		t.Helper()
		start := time.Now()
		out, err := tf.run(t, example, args...)
		code := 0
		if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
			code = exit.ExitCode()
		} else {
			must(t, err)
		}
		if code != want {
			t.Fatalf("%s: terraform %s: exit code %d, want %d\n%s", example, args[0], code, want, out)
		}
		t.Logf("%s: terraform %s: %s", example, args[0], time.Since(start).Round(time.Second))
	}
	tf.initialize(t, example)
	step(0, append([]string{"apply", "-auto-approve"}, vars...)...)
	step(0, append([]string{"plan", "-detailed-exitcode"}, vars...)...)
	must(t, replaceIn(filepath.Join(tf.dir, example, "main.tf"), "source ", "tags = { team = \"x\" }\n  source "))
	step(2, append([]string{"plan", "-detailed-exitcode"}, vars...)...)
	step(0, append([]string{"apply", "-auto-approve"}, vars...)...)

	// A new image, and the first controller is replaced, as docs/operator/aws.md says: nothing else is.
	before := tf.resources(t, example)
	vars[len(vars)-1] = "image=" + secondImage
	const first = `module.stackato.aws_instance.keeper["controller-1"]`
	step(0, append([]string{"apply", "-auto-approve", "-replace=" + first}, vars...)...)
	after := tf.resources(t, example)
	for address, was := range before {
		is := after[address]
		switch kind := strings.Split(address, ".")[2]; {
		case address == first:
			if is.ID == was.ID || is.Image != secondImage {
				t.Errorf("%s: %+v has become %+v", address, was, is)
			}
		case kind == "aws_launch_template":
			if is.ID != was.ID || is.ImageID != secondImage {
				t.Errorf("%s: %+v has become %+v", address, was, is)
			}
		case strings.HasSuffix(kind, "_attachment") && strings.Contains(address, "controller-1"): // of the new machine
		case is != was:
			t.Errorf("%s: %+v has become %+v", address, was, is)
		}
	}
	step(0, append([]string{"destroy", "-auto-approve"}, vars...)...)
}

// Images that moto knows.
const firstImage, secondImage = "ami-03cf127a", "ami-1e749f67"

type resource struct {
	ID      string
	Image   string `json:"ami"`
	ImageID string `json:"image_id"`
}

// resources returns what the module has made, by Terraform's addresses.
func (tf terraform) resources(t *testing.T, example string) map[string]resource {
	t.Helper()
	out, err := tf.run(t, example, "show", "-json")
	must(t, err)
	var state struct {
		Values struct {
			Root struct {
				Modules []struct {
					Resources []struct {
						Address string
						Values  resource
					}
				} `json:"child_modules"`
			} `json:"root_module"`
		}
	}
	must(t, json.Unmarshal([]byte(out), &state))
	all := map[string]resource{}
	for _, r := range state.Values.Root.Modules[0].Resources {
		all[r.Address] = r.Values
	}
	return all
}

func replaceIn(file, old, with string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(strings.Replace(string(text), old, with, 1)), 0o600)
}

// TestSecurityGroupHasThePortsOfNodes compares terraform/ with the table of ports. No other test can
// notice a closed port: moto carries no traffic.
func TestSecurityGroupHasThePortsOfNodes(t *testing.T) {
	node, err := doctable.ReadNode("../docs/operator/ports-and-files.md")
	must(t, err)
	text, err := os.ReadFile("../terraform/firewall.tf")
	must(t, err)
	rules := regexp.MustCompile(`protocol = "(\w+)", from = (\d+), to = (\d+)`).FindAllStringSubmatch(string(text), -1)
	for _, p := range node.Ports {
		for _, protocol := range p.Protocols {
			open := slices.ContainsFunc(rules, func(rule []string) bool {
				from, _ := strconv.Atoi(rule[2])
				to, _ := strconv.Atoi(rule[3])
				return rule[1] == protocol && from <= p.First && p.Last <= to
			})
			if p.Bind == doctable.BindNode && !open {
				t.Errorf("machines cannot reach each other at %d-%d/%s: %s", p.First, p.Last, protocol, p.Owner)
			}
		}
	}
}
