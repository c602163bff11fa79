/** What a read or a copy left out when it was asked to skip damage (SPEC §26). */

/** One damaged key, or a range in which keys are missing. A range without a bound is open at that end. */
export interface LostKeys {
  /** The damaged key. It is absent if the names of the lost keys are unknown. */
  readonly key?: Uint8Array
  /** The last readable key below the lost keys. */
  readonly after?: Uint8Array
  /** The first readable key above the lost keys. */
  readonly before?: Uint8Array
}
