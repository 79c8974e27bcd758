package recovery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// nodesOnSameHost returns the other nodes that the configuration places on the host of n.
func nodesOnSameHost(s *cluster.Snapshot, n cluster.Node) (ids []cluster.NodeID) {
	for _, other := range s.ConfiguredNodes() {
		local := other.Access == cluster.AccessLocal && n.Access == cluster.AccessLocal
		if other.ID != n.ID && (local || other.Host == n.Host) {
			ids = append(ids, other.ID)
		}
	}
	return ids
}

// tablespaceObstacles returns the reasons why the given tablespace directories cannot be used.
func tablespaceObstacles(f Facts, dirs []TablespaceDir) (obstacles []report.Finding) {
	add := func(bad bool, problem, hint string) {
		if bad {
			obstacles = append(obstacles, report.Finding{Problem: problem, Hint: hint})
		}
	}
	seen := map[string]string{}
	for _, p := range dirs {
		subject := fmt.Sprintf("tablespace %s: %s of node %d", p.Name, p.Path, f.Node.ID)
		mappingHint := fmt.Sprintf("add %q to tablespace_mapping of node %d, with a separate directory", p.Location+"=...", f.Node.ID)
		add(mayBelongToOtherNode(f, p), subject+" contains files and may be in use by node "+joinNodeIDs(f.SameHost)+" on the same host",
			mappingHint+"; or, if the files are unused, move them away")
		add(p.Path != f.Node.DataDirectory+"/pg_wal" && pathsOverlap(p.Path, f.Node.DataDirectory), subject+" overlaps with the data directory "+f.Node.DataDirectory, mappingHint)
		add(p.IsSymlink, subject+" is a symbolic link, which a rename would replace", mappingHint+": use the target of the link")
		add(seen[p.Path] != "", subject+" would also be used by tablespace "+seen[p.Path], mappingHint)
		seen[p.Path] = p.Name
	}
	return obstacles
}

// mayBelongToOtherNode reports whether another node on the same host may be using the directory. That
// is the case if the directory has files that this node does not link to, or if the source is on this
// host and has the tablespace at that path.
func mayBelongToOtherNode(f Facts, p TablespaceDir) bool {
	for _, id := range f.SameHost {
		if p.Contents == OtherFiles || (id == f.Source.ID && p.Path == p.Location) {
			return true
		}
	}
	return false
}

// pathsOverlap reports whether the paths are equal or one is inside the other.
func pathsOverlap(a, b string) bool {
	return strings.HasPrefix(a+"/", b+"/") || strings.HasPrefix(b+"/", a+"/")
}

func joinNodeIDs(ids []cluster.NodeID) string {
	text := make([]string, len(ids))
	for i, id := range ids {
		text[i] = fmt.Sprint(id)
	}
	return strings.Join(text, " or ")
}

// unlinkedDirs returns the tablespaces that the node's data directory does not have yet.
func unlinkedDirs(dirs []TablespaceDir) (missing []TablespaceDir) {
	for _, p := range dirs {
		if p.LinkedPath == "" {
			missing = append(missing, p)
		}
	}
	return missing
}

// orphanedTablespaces returns the node's tablespace directories that it will no longer use after the
// procedure.
func orphanedTablespaces(t *Target, p Procedure) (paths []string) {
	for _, path := range t.Links {
		used := func(tablespaceDir TablespaceDir) bool {
			return tablespaceDir.Path == path || (p == Rewind && tablespaceDir.LinkedPath == path)
		}
		if !slices.ContainsFunc(t.TablespaceDirs, used) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// spaceObstacles compares the required space with the free space on each file system.
func spaceObstacles(f Facts) (obstacles []report.Finding) {
	t, rest := f.Target, f.SourceServer.Bytes
	demand := map[string]int64{}
	for _, p := range t.TablespaceDirs {
		rest -= p.Bytes
		demand[p.Volume.device] += p.Bytes
	}
	demand[t.Volume.device] += max(rest, 0)
	check := func(v volume, path string, leftovers []string) {
		if need := spaceNeeded(demand[v.device]); v.free < need {
			obstacles = append(obstacles, report.Finding{
				Problem: fmt.Sprintf("node %d has %s free next to %s, but the copy needs %s", f.Node.ID, report.FormatSize(v.free), path, report.FormatSize(need)),
				Hint:    spaceHint(leftovers)})
		}
		delete(demand, v.device) // Each file system is reported only once.
	}
	check(t.Volume, f.Node.DataDirectory, t.Leftovers)
	for _, p := range t.TablespaceDirs {
		check(p.Volume, p.Path, p.Leftovers)
	}
	return obstacles
}

// describeTablespaceDirs describes where the tablespaces will be placed. It returns "" if there are
// none.
func describeTablespaceDirs(dirs []TablespaceDir) string {
	var text strings.Builder
	for _, p := range dirs {
		if p.OID == walOID {
			continue // pg_wal keeps its location.
		}
		fmt.Fprintf(&text, "; tablespace %s will be placed in %s", p.Name, p.Path)
		if p.Contents == OtherFiles {
			text.WriteString(", whose current contents will be moved aside")
		}
	}
	return text.String()
}
