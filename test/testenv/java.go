package testenv

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

// logging is the name of the file in a folder of jars that has Java programs write their warnings
// to standard error.
const logging = "log4j2.xml"

const warnings = `<Configuration status="OFF"><Appenders><Console name="err" target="SYSTEM_ERR"><PatternLayout pattern="%d %p %c{1} - %m%n"/></Console></Appenders>
<Loggers><Root level="WARN"><AppenderRef ref="err"/></Root></Loggers></Configuration>
`

// Jars returns the folder name of the cache with all jars that a Maven project depends on.
func Jars(ctx context.Context, name string, pom []byte) (string, error) {
	if err := Debian(ctx, "default-jdk-headless", "maven"); err != nil {
		return "", err
	}
	return Dir(name, pom, func(dir string) error {
		project := filepath.Join(dir, "pom.xml")
		if err := errors.Join(os.WriteFile(project, pom, 0o644), os.WriteFile(filepath.Join(dir, logging), []byte(warnings), 0o644)); err != nil {
			return err
		}
		return Run(exec.CommandContext(ctx, "mvn", "-q", "-B", "-f", project, "dependency:copy-dependencies", "-DoutputDirectory="+dir))
	})
}

// Classes returns the folder name of the cache with the classes of Java sources that need the jars
// of a folder. Each of the sources is a folder of Java files.
func Classes(ctx context.Context, name, jars string, sources ...fs.FS) (string, error) {
	var all []byte
	for _, source := range sources {
		files, err := fs.Glob(source, "*.java")
		if err != nil {
			return "", err
		}
		for _, file := range files {
			text, err := fs.ReadFile(source, file)
			if err != nil {
				return "", err
			}
			all = append(all, text...)
		}
	}
	return Dir(name, all, func(dir string) error {
		for _, source := range sources {
			if err := os.CopyFS(dir, source); err != nil {
				return err
			}
		}
		files, err := filepath.Glob(filepath.Join(dir, "*.java"))
		if err != nil {
			return err
		}
		args := []string{"-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-nowarn", "-proc:none", "-d", dir, "-cp", filepath.Join(jars, "*")}
		return Run(exec.CommandContext(ctx, "javac", append(args, files...)...))
	})
}

// Java returns a command that runs a class, with these flags of the JVM. jars is a folder of
// [Jars], classes one of [Classes] that is searched before it, or empty.
func Java(ctx context.Context, jars, classes string, flags []string, class string, args ...string) *exec.Cmd {
	path := filepath.Join(jars, "*")
	if classes != "" {
		path = classes + ":" + path
	}
	all := append([]string{"-Dlog4j2.configurationFile=" + filepath.Join(jars, logging), "-cp", path}, flags...)
	return exec.CommandContext(ctx, "java", append(append(all, class), args...)...)
}
