/* lookupd_figure: measures one lookup daemon with many nodes and subjects.
 *
 * The nodes are scripts that only register and announce interest, so the result is the daemon's cost alone.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_LOOKUPD_FIGURE_H
#define NATTER_TESTS_SIM_LOOKUPD_FIGURE_H

/* Prints, for distinct and for shared subjects: the time until the daemon knows all of them, its memory, the
 * latency of /lookup, and its CPU time while nothing changes. */
void figure_lookupd(void);

#endif
