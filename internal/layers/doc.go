// Package layers contains only tests of the project's structure: the imports that are forbidden, the
// place of queries and connections to the nodes, the length of conditions, and the links and
// the length of the manual's pages.
package layers
