/**
 * Reads a program's settings: all keys of its prefixes, in one state of the store and in bounded memory.
 * A range must lie within one of a client's prefixes, so each prefix needs a range of its own.
 * Proof: `test/layers/library/values/SealogConfigProvider.test.ts`.
 */

import * as Effect from "effect/Effect"
import type { Revision } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import type { RangeRefusal } from "../../../domain/store/kv/Errors.ts"
import * as WaiterKey from "../../../domain/store/lease/WaiterKey.ts"
import type { KeyedValue } from "../../../domain/store/machine/ValueStore.ts"
import type { KvReadFailure, KvStore, RangeOptions } from "../../../services/store/KvStore.ts"
import * as OneRevision from "./OneRevision.ts"

const mebibytesMax = 4
const passesMax = 5
const problems = {
  tooLarge: `its keys and values have more than ${mebibytesMax} MiB; choose a longer prefix`,
  changing: "the node did not serve its keys at one revision; try again",
  unsettled: `the keys changed between each two of ${passesMax} readings; try again, or move keys that change all the time out of the prefixes`
} as const

export class PrefixNotRead extends ReadableError.Tagged("PrefixNotRead")<{
  readonly reason: keyof typeof problems
  readonly prefixes: ReadonlyArray<Uint8Array>
}> {
  override get message(): string {
    return `cannot read ${this.prefixes.map(quoted).join(" and ")}: ${problems[this.reason]}`
  }
}

export interface Setting {
  /** The key without the prefix. */
  readonly name: Buffer
  readonly value: Buffer
}

/** The settings of one prefix. */
export interface Group<S extends Setting = Setting> {
  readonly prefix: Uint8Array
  readonly settings: ReadonlyArray<S>
}

type StoredSetting = Setting & { readonly revision: Revision }
type Store = Pick<KvStore["Service"], "range">
export type ReadFailure = KvReadFailure | RangeRefusal | PrefixNotRead

/** Names a prefix in a message. */
export const quoted = (prefix: Uint8Array): string =>
  `the prefix ${JSON.stringify(Buffer.from(prefix).toString())}`

/** Returns the environment variable for the name of a setting. */
export const variableOf = (name: string): string => name.replaceAll(/[/.-]/g, "_")

/** The last prefix that sets a variable, and its settings for that variable. They override all others. */
export interface Winner {
  readonly group: Group
  readonly settings: ReadonlyArray<Setting>
}

/** Returns the winner of each variable. */
export function winnersOf(groups: ReadonlyArray<Group>): ReadonlyMap<string, Winner> {
  const winners = new Map<string, Winner>()
  for (const group of groups) {
    const byVariable = Map.groupBy(group.settings, ({ name }) => variableOf(name.toString()))
    for (const [variable, settings] of byVariable) winners.set(variable, { group, settings })
  }
  return winners
}

/** Consul stores a folder as an empty key that ends in a slash. */
const isFolder = ({ key, value }: KeyedValue): boolean =>
  value.length === 0 && key.at(-1) === "/".charCodeAt(0)

/**
 * Reads the prefixes until two passes in a row agree, so that the changes of one transaction arrive together.
 * A single prefix needs only one pass.
 */
export const readAll = Effect.fnUntraced(function* (
  store: Store,
  prefixes: ReadonlyArray<Uint8Array>
): Effect.fn.Return<ReadonlyArray<Group>, ReadFailure> {
  const pass = Effect.forEach(prefixes, (prefix) =>
    Effect.map(read(store, prefix), (settings) => ({ prefix, settings }))
  )
  let previous = yield* pass
  if (prefixes.length === 1) return previous
  for (let passes = 1; passes < passesMax; passes++) {
    const groups = yield* pass
    if (groups.every((group, index) => isSame(group, previous[index]!))) return groups
    previous = groups
  }
  return yield* new PrefixNotRead({ reason: "unsettled", prefixes })
})

const isSame = (group: Group<StoredSetting>, { settings }: Group<StoredSetting>): boolean =>
  group.settings.length === settings.length &&
  group.settings.every(
    ({ name, revision }, index) =>
      revision === settings[index]!.revision && name.equals(settings[index]!.name)
  )

/** Reads one prefix at one revision. */
export const read = Effect.fnUntraced(function* (
  store: Store,
  prefix: Uint8Array
): Effect.fn.Return<ReadonlyArray<StoredSetting>, ReadFailure> {
  const prefixes = [prefix]
  let bytes = 0
  const checkSize = Effect.suspend(() =>
    bytes > mebibytesMax * Limits.mebibyte
      ? Effect.fail(new PrefixNotRead({ reason: "tooLarge", prefixes }))
      : Effect.void
  )
  const range = Effect.fnUntraced(function* (options: RangeOptions) {
    if (options.continuation === undefined) bytes = 0
    // Fail between pages, where `OneRevision` knows that it must release the node's view.
    yield* checkSize
    const page = yield* store.range(options)
    for (const { key, value } of page.entries) bytes += key.length + value.length
    return page
  })
  const span = { _tag: "Prefix", prefix } as const
  const result = yield* OneRevision.read(range, { span })
  yield* checkSize
  if (result === undefined) return yield* new PrefixNotRead({ reason: "changing", prefixes })
  return result.entries
    .filter((entry) => !isFolder(entry) && !WaiterKey.isMarked(entry.key))
    .map(({ key, revision, value }) => ({
      revision,
      name: Buffer.from(key.subarray(prefix.length)),
      value: Buffer.from(value)
    }))
})
