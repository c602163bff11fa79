/**
 * Whether tests search for other seeds when the recorded seeds no longer reveal a planted bug. A search can
 * take minutes per bug, so with `TEST_TIER=usual` the test is skipped with a reason instead.
 */
export const isSearching = process.env.TEST_TIER !== "usual"
