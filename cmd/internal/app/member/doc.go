// Package member makes a pgherd process a member of a fleet. Package fleet elects the leader and carries
// messages, and this package decides what they mean. It runs the engines while the member leads, sends
// console commands to the leader, and keeps the node list and the settings the same on all members.
//
// RunWitness runs a member that serves no clients, and Recover recovers a fleet that has lost its majority.
package member
