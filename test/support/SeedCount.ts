/** `npm test` runs only the first seeds of a slow random test. `vitest.config.ts` sets the variable. */

/** How many seeds this run tries. */
export const seedCount = (counts: { readonly few: number; readonly all: number }): number =>
  process.env.TEST_SEEDS === "few" ? counts.few : counts.all
