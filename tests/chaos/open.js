"use strict";
// open: the cells of tests/chaos that natter does not hold yet. In these cells, only the named measures may have
// faults.
//
// <measured> has the open columns, each with the highest count of one cell in a run on two CPUs. A count of 0
// means that the cause applies to that column, but needs an unlucky moment.

module.exports = [];
