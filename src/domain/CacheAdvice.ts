/**
 * What to do about damage if the log is in a database. The state is then a cache, not the last copy, unless
 * the database has lost writes (SPEC §26). Proof: `test/e2e/DatabaseDamage.test.ts`.
 */

export const restart: string = "restart the node, which rebuilds a damaged cache from the database"

export const repair: string = `${restart} (if the damage stays, see docs/operate/damage.md)`

/** For an error that does not know where the log is, such as an error that a client has decoded. */
export const repairOr = (onDisk: string): string =>
  `if the log is in a database, ${repair}; if it is on disk, ${onDisk}`

/** For an offline command that cannot use a cache as it is. */
export const rescue: string =
  "To save writes that the database has lost, keep the cache, and see docs/operate/postgresql.md#if-the-database-fails"
