/** Bugs in the classes of a sealed file. Each breaks one rule, and names the check that must catch it. */

import { onTestFinished } from "vitest"
import { DataKey } from "../../../../src/domain/encryption/DataKey.ts"
import { NameKeys } from "../../../../src/domain/encryption/names/NameKeys.ts"
import { RandomIds } from "../../../../src/domain/encryption/names/RandomIds.ts"
import { SealedReader } from "../../../../src/domain/encryption/names/SealedReader.ts"
import { SealedWriter } from "../../../../src/domain/encryption/names/SealedWriter.ts"
import { StateFile } from "../../../../src/domain/encryption/names/StateFile.ts"
import type { StoredChange } from "../../../../src/domain/encryption/names/StoredRows.ts"

export interface PlantedBug {
  readonly name: string
  readonly caughtBy: RegExp
  /** Patches the classes until the test ends. */
  readonly plant: () => void
}

type Method = (...parameters: never) => unknown

function patch<A extends Record<K, Method>, K extends keyof A>(
  prototype: A,
  key: K,
  replace: (real: A[K]) => (this: A, ...parameters: Parameters<A[K]>) => ReturnType<A[K]>
): void {
  const real = prototype[key]
  const isInherited = !Object.hasOwn(prototype, key)
  prototype[key] = replace(real) as Method as A[K]
  onTestFinished(() => {
    // A copy of an inherited method would hide a later patch of the base class.
    if (isInherited) Reflect.deleteProperty(prototype, key)
    else prototype[key] = real
  })
}

/** The private method that opens the named tables of a moment. */
type NamesAt = Record<"namesAt", StateFile["readerAt"]>

const writerOf = (file: object): SealedWriter | undefined => Reflect.get(file, "writer")

export const plantedBugs: ReadonlyArray<PlantedBug> = [
  {
    name: "name tree nodes are written one transaction after their rows",
    caughtBy: /^the active key opens the file/,
    plant: () => {
      const late = new WeakMap<SealedWriter, ReadonlyArray<StoredChange>>()
      patch(SealedWriter.prototype, "rowsFor", (real) => {
        return function (changes, rotateTo) {
          const rows = real.call(this, changes, rotateTo)
          if (this.reader.isConverting) return rows
          const earlier = late.get(this) ?? []
          late.set(
            this,
            rows.filter(({ table }) => table === "names")
          )
          return [...earlier, ...rows.filter(({ table }) => table !== "names")]
        }
      })
    }
  },
  {
    name: "a changed name tree node may be evicted before its write is durable",
    caughtBy: /^the store reads the last commit/,
    plant: () =>
      patch(SealedWriter.prototype, "rowsFor", (real) => {
        return function (changes, rotateTo) {
          const rows = real.call(this, changes, rotateTo)
          const { cache, isConverting, pending } = this.reader
          if (isConverting) return rows
          for (const [id, node] of pending) node ? cache.set(id, node) : cache.delete(id)
          pending.clear()
          return rows
        }
      })
  },
  {
    name: "readers of two versions of the file share a cache",
    caughtBy: /^a reader keeps its moment|^the store reads the last commit/,
    plant: () =>
      patch(StateFile.prototype as unknown as NamesAt, "namesAt", (real) => {
        return function (moment) {
          const reader = real.call(this, moment)
          if (!(reader instanceof SealedReader)) return reader
          return Object.assign(reader, { cache: writerOf(this)!.reader.cache })
        }
      })
  },
  {
    name: "a file without its DEK writes plaintext",
    caughtBy: /^a locked file throws/,
    plant: () =>
      patch(StateFile.prototype, "rowsFor", (real) => {
        return function (changes) {
          if (writerOf(this) === undefined) this.head = undefined
          return real.call(this, changes)
        }
      })
  },
  {
    name: "the nonce ignores the plaintext",
    caughtBy: /^no nonce seals two things/,
    plant: () =>
      patch(DataKey.prototype, "nonceOf", (real) => {
        return function (aad) {
          return real.call(this, aad, Buffer.of())
        }
      })
  },
  {
    name: "the nonce ignores the AAD",
    caughtBy: /^no nonce seals two things/,
    plant: () =>
      patch(DataKey.prototype, "nonceOf", (real) => {
        return function (_, plaintext) {
          return real.call(this, Buffer.of(), plaintext)
        }
      })
  },
  {
    name: "a row gets an id that another row has",
    caughtBy: /^every row has one name/,
    plant: () =>
      patch(RandomIds.prototype, "rowId", (real) => {
        return function (table, unwritten) {
          const stored = Reflect.get(this, "stored")
          Object.assign(this, { stored: { ...stored, range: () => [] } })
          return real.call(this, table, unwritten)
        }
      })
  },
  {
    name: "an earlier name key is dropped while a name tree node needs it",
    caughtBy: /^the active key opens the file/,
    plant: () =>
      patch(NameKeys.prototype, "record", (real) => {
        return function () {
          return real.call(this.withoutCarried())
        }
      })
  },
  {
    name: "an error reveals the key name that was read",
    caughtBy: /^no error holds a name/,
    plant: () =>
      patch(SealedReader.prototype, "get", (real) => {
        return function (table, key, bytesMax) {
          try {
            return real.call(this, table, key, bytesMax)
          } catch (error) {
            throw Object.assign(error as Error, { key: Buffer.from(key).toString("hex") })
          }
        }
      })
  },
  {
    name: "the checksum of an encrypted record is stored in plaintext",
    caughtBy: /^no row holds a name's checksum/,
    plant: () => {
      patch(NameKeys.prototype, "sealRecord", (real) => {
        return function (table, key, record) {
          const row = real.call(this, table, key, record.subarray(0, -4))
          return Buffer.concat([row, record.subarray(-4)])
        }
      })
      patch(NameKeys.prototype, "openRecord", (real) => {
        return function (table, key, row) {
          return Buffer.concat([real.call(this, table, key, row.subarray(0, -4)), row.subarray(-4)])
        }
      })
    }
  }
]
