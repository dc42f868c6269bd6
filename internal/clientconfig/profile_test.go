package clientconfig

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"ottla/internal/base/textfile"
)

// TestProfileChoice: which cluster a command talks to, and whether with a profile's credentials.
func TestProfileChoice(t *testing.T) {
	home := "HOME=" + t.TempDir()
	profiles := ProfilesOf([]string{home})
	for _, name := range []string{"prod", "test"} {
		p, _, err := profiles.Create(name, Sources{Bootstrap: new(name + ":1"), Properties: []string{"sasl.password=" + name + `-ü\`}})
		if err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(p.File); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
			t.Fatalf("the profile is not private: %v, %v", info, err)
		}
	}
	if _, err := profiles.Use("prod"); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		sources Sources
		want    string // the address and the password, or a part of the error
	}{
		{Sources{}, `prod:1 prod-ü\`},
		{Sources{Bootstrap: new("other:1")}, "other:1 ;"},
		{Sources{Properties: []string{"bootstrap.servers=other:1"}}, "other:1 ;"},
		{Sources{Env: []string{"OTTLA_BOOTSTRAP_SERVER=other:1"}}, "other:1 ;"},
		{Sources{Env: []string{"OTTLA_BOOTSTRAP_SERVER="}}, "is set but empty"},
		{Sources{Env: []string{"OTTLA_PROFIL=test"}}, "did you mean OTTLA_PROFILE?"},
		{Sources{Env: []string{"OTTLA_PROFILE="}}, "is not the name of a profile"},
		{Sources{Env: []string{"OTTLA_PROFILE=test"}}, "test:1 test-"},
		{Sources{Env: []string{"OTTLA_PROFILE=test", "OTTLA_BOOTSTRAP_SERVER=other:1"}}, "are both set"},
		{Sources{Profile: new("test"), Env: []string{"OTTLA_PROFILE=prod", "OTTLA_BOOTSTRAP_SERVER=other:1"}}, "test:1 test-"},
		{Sources{Profile: new("test"), Bootstrap: new("other:1")}, "other:1 test-"},
		{Sources{Profile: new("test"), File: new("f")}, "cannot be combined"},
		{Sources{Profile: new("tset")}, "there is no profile tset"},
		{Sources{Profile: new("../prod")}, "is not the name of a profile"},
		{Sources{Explicit: true, Bootstrap: new("other:1"), Env: []string{"OTTLA_PROFILE=test"}}, "other:1 ;"},
	} {
		test.sources.Env = append(test.sources.Env, home)
		if got := chosenCluster(test.sources); !strings.Contains(got, test.want) {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}

	p, err := profiles.Find("prod")
	if err == nil {
		err = profiles.Delete(p)
	}
	if got := chosenCluster(Sources{Env: []string{home}}); err != nil || got != DefaultAddress+" ;" {
		t.Errorf("after the current profile is deleted: %q, %v", got, err)
	}
}

func chosenCluster(s Sources) string {
	c, err := Load(s)
	if err != nil {
		return err.Error()
	}
	seeds, err := c.Seeds()
	if err != nil {
		return err.Error()
	}
	return seeds[0] + " " + c.values["sasl.password"] + ";"
}

// TestCreateProfile: a profile works from any directory, keeps references, and replaces no other.
func TestCreateProfile(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	profiles := ProfilesOf([]string{"XDG_CONFIG_HOME=" + dir})
	if err := os.WriteFile("c.properties", []byte("metadata.broker.list=a:1\nssl.truststore.location=c.properties\nsasl.password=${env:PW}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	sources := Sources{File: new("c.properties")}
	p, _, err := profiles.Create("a", sources)
	if err != nil {
		t.Fatal(err)
	}
	want := "bootstrap.servers=a:1\nsasl.password=${env:PW}\n" + textfile.FormatProperty("ssl.truststore.location", filepath.Join(dir, "c.properties")) + "\n"
	if text, err := os.ReadFile(p.File); err != nil || string(text) != want {
		t.Errorf("the profile has %q, %v", text, err)
	}
	if _, _, err := profiles.Create("a", sources); err == nil {
		t.Error("a profile is replaced")
	}
	if _, _, err := profiles.Create("b", Sources{}); err == nil {
		t.Error("a profile without an address is created")
	}
}
