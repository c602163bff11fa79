/**
 * Reads a program's settings: all keys of a prefix, at one revision and in bounded memory.
 *
 * Proof: `test/layers/operations/SealogConfigProvider.test.ts`.
 */

import * as Effect from "effect/Effect"
import type { RangeRefusal } from "../../domain/kv/Errors.ts"
import * as Limits from "../../domain/Limits.ts"
import * as WaiterKey from "../../domain/lease/WaiterKey.ts"
import type { KeyedValue } from "../../domain/machine/ValueStore.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import type { KvReadFailure, KvStore, RangeOptions } from "../../services/requests/KvStore.ts"
import * as OneRevision from "./OneRevision.ts"

const mebibytesMax = 4
const problems = {
  tooLarge: `its keys and values have more than ${mebibytesMax} MiB; choose a longer prefix`,
  changing: "the node did not serve its keys at one revision; try again"
} as const

export class PrefixNotRead extends ReadableError.Tagged("PrefixNotRead")<{
  readonly reason: keyof typeof problems
}> {
  override get message(): string {
    return `cannot read the prefix: ${problems[this.reason]}`
  }
}

export interface Setting {
  /** The key without the prefix. */
  readonly name: Buffer
  readonly value: Buffer
}

/** Returns the environment variable for the name of a setting. */
export const variableOf = (name: string): string => name.replaceAll(/[/.-]/g, "_")

/** Consul stores a folder as an empty key that ends in a slash. */
const isFolder = ({ key, value }: KeyedValue): boolean =>
  value.length === 0 && key.at(-1) === "/".charCodeAt(0)

/** A client that is limited to the prefix can lock only below it. A setting can have the same form. */
const isWaiter = ({ key, lease }: KeyedValue): boolean =>
  typeof lease === "string" && WaiterKey.hasForm(key)

export const read = Effect.fnUntraced(function* (
  store: Pick<KvStore["Service"], "range">,
  prefix: Uint8Array
): Effect.fn.Return<ReadonlyArray<Setting>, KvReadFailure | RangeRefusal | PrefixNotRead> {
  let bytes = 0
  const checkSize = Effect.suspend(() =>
    bytes > mebibytesMax * Limits.mebibyte
      ? Effect.fail(new PrefixNotRead({ reason: "tooLarge" }))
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
  const result = yield* OneRevision.read(range, { span, withExpiry: true })
  yield* checkSize
  if (result === undefined) return yield* new PrefixNotRead({ reason: "changing" })
  return result.entries
    .filter((entry) => !isFolder(entry) && !isWaiter(entry))
    .map(({ key, value }) => ({
      name: Buffer.from(key.subarray(prefix.length)),
      value: Buffer.from(value)
    }))
})
