package recovery

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/host"
)

// dirSwap is the part of a swap that concerns one tablespace: Path is renamed to Old, and New to Path.
// These renames happen while no data directory is in place. The new data directory is moved in last, so
// the whole swap can be undone before that rename and is complete after it.
type dirSwap struct {
	OID  uint32 `json:"oid"`
	New  string `json:"new"`
	Path string `json:"here"`
	Old  string `json:"old"` // Old is "" if nothing exists at Path.
}

// planDirSwaps returns a dirSwap for each directory. The new directories get the same suffix as the new
// data directory, newDataDir.
func planDirSwaps(dirs []TablespaceDir, newDataDir string) (swaps []dirSwap) {
	stamp := newDataDir[strings.LastIndex(newDataDir, newSuffix):]
	for _, p := range dirs {
		swaps = append(swaps, dirSwap{OID: p.OID, New: host.SwapPrefix(p.Path, p.InPlace) + stamp, Path: p.Path})
	}
	return swaps
}

// inPlace reports whether only the contents of Path are exchanged (host.NeedsInPlaceSwap).
func (sw dirSwap) inPlace() bool { return filepath.Dir(sw.New) == sw.Path }

// tablespaceMappings returns the tablespace mappings for pg_basebackup.
func tablespaceMappings(dirs []TablespaceDir, swaps []dirSwap) (all []host.TablespaceMapping) {
	for i, p := range dirs {
		if p.OID != walOID {
			all = append(all, host.TablespaceMapping{Old: p.Location, New: swaps[i].New})
		}
	}
	return all
}

// walDirectory returns the directory for the WAL of the copy, or "" if it goes into the data directory.
func walDirectory(swaps []dirSwap) string {
	for _, sw := range swaps {
		if sw.OID == walOID {
			return sw.New
		}
	}
	return ""
}

// chooseOldName sets Old to the first unused .old-<n> name, or to "" if nothing has to be moved aside.
func (sw *dirSwap) chooseOldName(h host.Host) error {
	sw.Old = ""
	if exists, err := host.Occupied(h, sw.Path, sw.New); err != nil || !exists {
		return err
	}
	for n := 1; ; n++ {
		name := fmt.Sprintf("%s%s%d", host.SwapPrefix(sw.Path, sw.inPlace()), oldSuffix, n)
		if taken, err := h.Exists(name); err != nil || !taken {
			sw.Old = name
			return err
		}
	}
}

func (sw dirSwap) apply(h host.Host) error {
	if sw.Old != "" {
		if err := host.Move(h, sw.Path, sw.Old); err != nil {
			return err
		}
	}
	return host.Move(h, sw.New, sw.Path)
}

// undo reverts the renames that have happened so far. It is idempotent.
func (sw dirSwap) undo(h host.Host) error {
	if _, err := host.RepairMove(h, sw.Path); err != nil {
		return err
	}
	if err := sw.moveIfPossible(h, sw.Path, sw.New); err != nil || sw.Old == "" {
		return err
	}
	return sw.moveIfPossible(h, sw.Old, sw.Path)
}

// moveIfPossible moves from to to. It does nothing if to is occupied or from is not.
func (sw dirSwap) moveIfPossible(h host.Host, from, to string) error {
	taken, err1 := host.Occupied(h, to, sw.New)
	exists, err2 := host.Occupied(h, from, sw.New)
	if err := errors.Join(err1, err2); err != nil || taken || !exists {
		return err
	}
	return host.Move(h, from, to)
}

func undoDirSwaps(h host.Host, swaps []dirSwap) error {
	for _, sw := range slices.Backward(swaps) {
		if err := sw.undo(h); err != nil {
			return fmt.Errorf("could not move the tablespaces back: %w", err)
		}
	}
	return nil
}

// relinkNew points the links of the new data directory at the final tablespace paths. A pg_wal that is
// mounted inside the final data directory needs no link.
func relinkNew(ctx context.Context, h host.Host, dir, finalDir string, swaps []dirSwap) error {
	for _, sw := range swaps {
		if walDir := filepath.Join(finalDir, "pg_wal"); sw.Path == walDir {
			if err := h.RemoveAll(filepath.Join(dir, "pg_wal")); err != nil {
				return err
			}
			continue
		}
		if err := linkTablespace(ctx, h, dir, sw.OID, sw.Path); err != nil {
			return fmt.Errorf("tablespace %d: %w", sw.OID, err)
		}
	}
	return nil
}

// relinkOld points the links of the former data directory at the paths to which its tablespaces were
// moved. It matches them by path, because the former directory may have had other tablespaces there
// than the new one.
func relinkOld(ctx context.Context, h host.Host, dir string, swaps []dirSwap) (err error) {
	if dir == "" {
		return nil // There was no former data directory.
	}
	links, err1 := tablespaceLinks(ctx, h, dir)
	hasWALDir, err2 := h.Exists(filepath.Join(dir, "pg_wal"))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	for _, sw := range swaps {
		if sw.OID == walOID && !hasWALDir {
			links[walOID] = sw.Path // pg_wal was a mount point inside the directory.
		}
	}
	for oid, to := range links {
		for _, sw := range swaps {
			if sw.Path == to && sw.Old != "" {
				err = errors.Join(err, linkTablespace(ctx, h, dir, oid, sw.Old))
			}
		}
	}
	return err
}

// removeOldTablespaces removes the empty directories that the swap moved aside and, unless keep is set,
// the node's own former tablespaces. It keeps all other directories.
func (r *jobRunner) removeOldTablespaces(ctx context.Context, keep bool) {
	h := r.instance.Host()
	var kept []string
	for i, sw := range r.work.tablespaces {
		var err error
		switch contents := r.facts.Target.TablespaceDirs[i].Contents; {
		case sw.Old == "":
		case contents == NoFiles && removeIfEmpty(ctx, h, sw.Old):
		case contents == OwnFiles && !keep:
			err = h.RemoveAll(sw.Old)
		default:
			kept = append(kept, sw.Old)
		}
		if err != nil {
			r.warn(fmt.Sprintf("could not remove the former tablespace directory %s: %v", sw.Old, err))
		}
	}
	if len(kept) > 0 {
		r.job.reportMessage("the former tablespace directories are kept as " + strings.Join(kept, ", "))
	}
}

// reportOrphans warns about the tablespace directories that the node's data directory no longer links
// to.
func (r *jobRunner) reportOrphans() {
	if orphaned := orphanedTablespaces(r.facts.Target, r.procedure); len(orphaned) > 0 {
		r.warn("node " + strconv.Itoa(int(r.node.ID)) + " no longer uses these tablespace directories, which can be removed: " + strings.Join(orphaned, ", "))
	}
}

// createNewTablespaceDirs creates and links the directories of tablespaces that were created after the
// node diverged. pg_rewind would otherwise use the paths that they have on the source.
func (r *jobRunner) createNewTablespaceDirs(ctx context.Context) error {
	h := r.instance.Host()
	for _, p := range unlinkedDirs(r.facts.Target.TablespaceDirs) {
		if p.Contents != NoFiles {
			return fmt.Errorf("tablespace %s: %s is not empty", p.Name, p.Path)
		}
		if err := h.MkdirAll(p.Path, 0o700); err != nil {
			return fmt.Errorf("tablespace %s: %w", p.Name, err)
		}
		if err := linkTablespace(ctx, h, r.node.DataDirectory, p.OID, p.Path); err != nil {
			return fmt.Errorf("tablespace %s: %w", p.Name, err)
		}
	}
	return nil
}
