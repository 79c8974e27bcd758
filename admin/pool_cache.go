package admin

import (
	"context"
	"fmt"
	"math"

	"github.com/pgherd/pgherd/internal/report"
)

// Cache is the console's interface to the result cache.
type Cache interface {
	CacheReport() (r report.Cache, on bool) // CacheReport's on is false if pgherd does not decode the WAL.
	ResetCache()
}

// cacheRows returns a source with one row while the cache is on, and none otherwise.
func cacheRows(d Deps) source[report.Cache] {
	return listed(func() []report.Cache {
		if d.Cache == nil {
			return nil
		}
		if r, _ := d.Cache.CacheReport(); r.Size > 0 {
			return []report.Cache{r}
		}
		return nil
	})
}

func hitRatio(r report.Cache) float64 {
	return math.Round(100*float64(r.Hits)/max(float64(r.Hits+r.Misses), 1)) / 100
}

// poolCache has the 9 columns of Pgpool-II 4.7.
func poolCache(d Deps) view {
	v := view{name: "pool_cache", privilege: privilegeNone, style: pgpoolStyle,
		help:  "the result cache, as in Pgpool-II",
		notes: "It is empty while the cache is off."}
	return withColumns(v, cacheRows(d), []column[report.Cache]{
		{"num_cache_hits", typeInt8, "Reads that the cache answered.", func(r *report.Cache) any { return r.Hits }},
		{"num_selects", typeInt8, "Cacheable statements that a node answered.",
			func(r *report.Cache) any { return r.Misses }},
		{"cache_hit_ratio", typeNumeric, "Fraction of hits among both.",
			func(r *report.Cache) any { return hitRatio(*r) }},
		{"num_hash_entries", typeInt8, "Same as `num_cache_entries`.", func(r *report.Cache) any { return r.Entries }},
		{"used_hash_entries", typeInt8, "Same as `num_cache_entries`.", func(r *report.Cache) any { return r.Entries }},
		{"num_cache_entries", typeInt8, "Stored answers.", func(r *report.Cache) any { return r.Entries }},
		{"used_cache_entries_size", typeInt8, "Bytes in use.", func(r *report.Cache) any { return r.Used }},
		{"free_cache_entries_size", typeInt8, "Free bytes.", func(r *report.Cache) any { return r.Size - r.Used }},
		{"fragment_cache_entries_size", typeInt8, "Always 0.", always[report.Cache](0)},
	})
}

func poolCacheStats(d Deps) view {
	v := view{name: "pool_cache_stats", privilege: privilegeStats,
		help:  "hits of the result cache, and the time that they saved",
		notes: "It is empty while the cache is off."}
	return withColumns(v, cacheRows(d), []column[report.Cache]{
		{"active", typeBool, "Whether the cache can answer reads at the moment.",
			func(r *report.Cache) any { return r.Problem == "" }},
		{"hits", typeInt8, "Reads that the cache answered.", func(r *report.Cache) any { return r.Hits }},
		{"misses", typeInt8, "Cacheable statements that a node answered.",
			func(r *report.Cache) any { return r.Misses }},
		{"hit_ratio", typeNumeric, "Fraction of hits among both.", func(r *report.Cache) any { return hitRatio(*r) }},
		{"time_saved", typeInterval, "Total time that the nodes took for the answers that were hit.",
			func(r *report.Cache) any { return r.Saved }},
		{"entries", typeInt8, "Stored answers.", func(r *report.Cache) any { return r.Entries }},
		{"used_bytes", typeInt8, "Memory in use.", func(r *report.Cache) any { return r.Used }},
		{"size_bytes", typeInt8, "Limit of that memory.", func(r *report.Cache) any { return r.Size }},
		{"verified", typeInt8, "Answers that `cache.verify` compared with a node's.",
			func(r *report.Cache) any { return r.Verified }},
		{"differences", typeInt8, "Verified answers that differed.",
			func(r *report.Cache) any { return r.Differences }},
	})
}

func resetCache(d Deps) command {
	return command{words: []string{"RESET", "CACHE"}, help: "discard all answers in the result cache", tag: "RESET",
		parse: noArgs(func(context.Context, func(string)) ([][]any, error) {
			if d.Cache != nil {
				d.Cache.ResetCache()
			}
			return nil, nil
		})}
}

// checkCache reports whether pgherd knows which tables change, and what cache.verify has found.
func (c *checker) checkCache() {
	if c.Cache == nil {
		return
	}
	switch r, on := c.Cache.CacheReport(); {
	case !on:
	case r.Problem != "":
		c.advise("cache", "the result cache and routing by table are not in use: "+r.Problem,
			"reads go to the nodes as usual; pgherd tries again by itself")
	case r.Differences > 0:
		c.advise("cache", fmt.Sprintf("%d of %d verified answers differed from those of the nodes", r.Differences, r.Verified),
			"the log names the statements; one that has LIMIT without a complete ORDER BY may differ legitimately")
	default:
		c.addOK("cache")
	}
}
