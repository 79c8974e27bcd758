package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// screen is the size of a browser's viewport.
type screen struct {
	name          string
	width, height int
}

var desktop, phone = screen{"desktop", 1440, 900}, screen{"phone", 390, 844}

// browser is a browser window that shows a rig's web page.
type browser struct {
	httpRig
	ctx context.Context
}

func (r httpRig) browse() browser {
	r.Helper()
	program := pgtest.Program(r, "chromium")
	const startTimeout = 5 * time.Minute // The first start on a busy host also builds the font cache.
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(program), chromedp.NoSandbox,
		chromedp.WindowSize(desktop.width, desktop.height), chromedp.StartTimeout(startTimeout), chromedp.WSURLReadTimeout(startTimeout))
	ctx, closeBrowser := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, closeTab := chromedp.NewContext(ctx, chromedp.WithListener(r.reportBrowserError))
	r.Cleanup(func() {
		closeTab()
		closeBrowser()
	})
	b := browser{r, ctx}
	b.do(chromedp.Navigate("http://" + r.address + "/"))
	return b
}

// reportBrowserError fails the test if the browser reports an error in the page.
func (r httpRig) reportBrowserError(event any) {
	switch e := event.(type) {
	case *log.EventEntryAdded:
		if e.Entry.Level == "error" && !strings.Contains(e.Entry.Text, "401") { // The test provokes 401 with a wrong password.
			r.Errorf("the browser's console: %s %s %s", e.Entry.Level, e.Entry.Text, e.Entry.URL)
		}
	case *runtime.EventExceptionThrown:
		r.Errorf("the page has failed: %+v", e.ExceptionDetails)
	}
}

func (b browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.Helper()
	if err := chromedp.Do(b.ctx, steps...); err != nil {
		b.Fatalf("%v: the page has\n%s", err, b.text())
	}
}

func (b browser) text() string {
	text, _ := chromedp.Run(b.ctx, chromedp.Text("body")) // The text is empty if no page is loaded.
	return text
}

// await waits until a JavaScript expression is true.
func (b browser) await(what, expression string) {
	b.Helper()
	holds := false
	defer func() {
		if !holds {
			b.Log(b.text())
		}
	}()
	pgtest.Await(b, 15*time.Second, what, func() bool {
		if holds, _ = chromedp.Run(b.ctx, chromedp.Evaluate[bool]("Boolean("+expression+")")); !holds {
			time.Sleep(100 * time.Millisecond) // Each evaluation costs the browser a layout.
		}
		return holds
	})
}

// awaitText waits until one element that matches a CSS selector has all the texts.
func (b browser) awaitText(selector string, texts ...string) {
	b.Helper()
	quoted, _ := json.Marshal(texts) // Strings can always be encoded.
	b.await(fmt.Sprintf("%s to show %q", selector, texts),
		fmt.Sprintf("[...document.querySelectorAll(%q)].some(e => %s.every(text => e.innerText.includes(text)))", selector, quoted))
}

// click clicks the enabled button or link whose text starts with label, in an element that matches a CSS
// selector and has the text near. It finds and clicks it in one step, because the page may be redrawn.
func (b browser) click(selector, near, label string) {
	b.Helper()
	b.await("the button "+label, fmt.Sprintf(`[...document.querySelectorAll(%q)].filter(e => e.innerText.includes(%q))
		.flatMap(e => [...e.querySelectorAll('button:enabled, a')]).filter(e => e.innerText.startsWith(%q)).slice(0, 1).map(e => e.click()).length`, selector, near, label))
}

// confirm runs the command of the open dialog, and closes the dialog when the command has succeeded.
func (b browser) confirm(title string) {
	b.Helper()
	b.click("dialog[open]", "", title)
	b.awaitText("dialog", "Done.")
	b.closeDialog()
}

func (b browser) closeDialog() {
	b.Helper()
	b.click("dialog[open]", "", "Close")
	b.await("the dialog to close", "!document.querySelector('dialog')")
}

func (b browser) logIn(user, password string) {
	b.Helper()
	b.do(chromedp.SetValue(`input[name=user]`, user), chromedp.SetValue(`input[name=password]`, password))
	b.click("form", "", "Log in")
}

// checkLayout checks on a phone and then on a desktop that nothing needs horizontal scrolling, and that the
// first element of each selector is on the first screen. If PGHERD_PICTURES names a directory, it saves
// screenshots there.
func (b browser) checkLayout(name string, selectors ...string) {
	b.Helper()
	for _, s := range []screen{phone, desktop} {
		b.do(chromedp.EmulateViewport(int64(s.width), int64(s.height)))
		b.await(name+" to fit the width of a "+s.name, fmt.Sprintf(`innerWidth === %d &&
			[document.documentElement, ...document.querySelectorAll('.card, dialog')].every(e => e.scrollWidth <= e.clientWidth)`, s.width))
		for _, selector := range selectors {
			b.awaitFirstScreen(selector)
		}
		if dir := os.Getenv("PGHERD_PICTURES"); dir != "" {
			b.savePicture(filepath.Join(dir, name+"-"+s.name), "dark")
			b.savePicture(filepath.Join(dir, name+"-"+s.name), "light")
		}
	}
}

func (b browser) awaitFirstScreen(selector string) {
	b.Helper()
	b.await(selector+" to be on the first screen", fmt.Sprintf("document.querySelector(%q).getBoundingClientRect().bottom + scrollY <= innerHeight", selector))
}

func (b browser) savePicture(path, scheme string) {
	b.Helper()
	_, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia,
		emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
	picture, pictureErr := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	if err := errors.Join(err, pictureErr, os.WriteFile(path+"-"+scheme+".png", picture, 0o644)); err != nil {
		b.Error(err)
	}
}
