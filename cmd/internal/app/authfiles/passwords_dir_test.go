package authfiles

import (
	"os"
	"slices"
	"testing"
	"testing/fstest"
)

func TestPasswordsDir(t *testing.T) {
	files, dir := fstest.MapFS{"absent": {Mode: os.ModeDir}}, t.TempDir()
	for name, password := range map[string]string{"bare": "s3", "line": "s3\n", "windows": "\ufeffs3\r\n",
		"utf16": "\xff\xfes\x003\x00", "empty": "", "lines": "a\nb", "..data": "old"} {
		files[name+"/username"], files[name+"/password"] = &fstest.MapFile{Data: []byte("app\n")}, &fstest.MapFile{Data: []byte(password)}
	}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	d := passwordsDir(dir)
	if got := d.passwordsOf("app"); !slices.Equal(got, []string{"s3", "s3", "s3", "s3"}) || d.passwordsOf("bare") != nil {
		t.Errorf("got %q", got)
	}
	if got := append(d.warnings(), (d + "/missing").warnings()...); len(got) != 4 {
		t.Errorf("the warnings are %q", got)
	}
}
