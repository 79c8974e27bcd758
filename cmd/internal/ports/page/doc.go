// Package page serves pgherd's web page. The page shows the verdict of the view pool_health, the
// nodes, events, charts, pools, clients and statements, and has buttons for the console's commands.
//
// The page sends SQL to the console with the privileges of the logged-in user, so it can neither see
// nor do more than the console. The files in static are served as they are, without a build step.
package page
