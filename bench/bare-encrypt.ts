/**
 * The work of `encryption enable` in a bare Node and LMDB program, for `bench -- encrypt`: no Raft, no
 * clients and no sealed names. It seals each value in place, copies the file while it opens each value, and
 * reads the copy. Nonces and checksums cost what Sealog's cost. It is an `AskedProcess`, and takes a
 * directory and the size of a value.
 */
import * as Crypto from "node:crypto"
import { join } from "node:path"
import { crc32 } from "node:zlib"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as lmdb from "lmdb"
import * as GcTuning from "../src/layers/command/serve/GcTuning.ts"
import * as AskedProcess from "./AskedProcess.ts"

type File = lmdb.RootDatabase<Buffer, Buffer>

const open = (name: string): File =>
  lmdb.open({
    path: join(process.argv[2]!, name),
    pageSize: 8_192,
    mapSize: 2 ** 36,
    overlappingSync: false,
    keyEncoding: "binary",
    encoding: "binary"
  })
const key = Crypto.createSecretKey(Buffer.alloc(32, 1))
/** The checksums and the header of a stored value. */
const headBytes = 29
const valueBytes = Number(process.argv[3])
const batchRows = Math.ceil((4_000 * 1_024) / Math.max(valueBytes, 1_024))

/** Writes what `change` returns for each row. One durable commit runs while the next one is prepared. */
async function pass(
  from: File,
  to: File | undefined,
  change: (name: Buffer, row: Buffer) => Buffer
) {
  let writing: Promise<unknown> | undefined
  for (let start: Buffer | undefined; ; ) {
    const range = { limit: batchRows, ...(start && { start, exclusiveStart: true }) }
    const rows = Array.from(from.getRange(range), ({ key: name, value }) => {
      crc32(value)
      return [name, change(name, value)] as const
    })
    await writing
    start = rows.at(-1)?.[0]
    if (start === undefined) return
    for (const [name, row] of rows) writing = to?.put(name, row)
  }
}

function seal(name: Buffer, row: Buffer): Buffer {
  // An HMAC is two hashes.
  const nonce = Crypto.hash("sha256", Crypto.hash("sha256", row, "buffer"), "buffer").subarray(
    0,
    12
  )
  const cipher = Crypto.createCipheriv("aes-256-gcm", key, nonce).setAAD(name)
  const body = [cipher.update(row.subarray(headBytes)), cipher.final(), cipher.getAuthTag()]
  const sealed = Buffer.concat([row.subarray(0, headBytes), nonce, ...body])
  crc32(sealed)
  return sealed
}

function verify(name: Buffer, row: Buffer): Buffer {
  const nonce = row.subarray(headBytes, headBytes + 12)
  const decipher = Crypto.createDecipheriv("aes-256-gcm", key, nonce, { authTagLength: 16 })
  decipher.setAuthTag(row.subarray(-16)).setAAD(name)
  decipher.update(row.subarray(headBytes + 12, -16))
  decipher.final()
  crc32(row)
  return row
}

const [old, fresh] = [open("old"), open("new")]

async function fill(keyCount: number): Promise<void> {
  const row = Buffer.alloc(headBytes + valueBytes, 0x5a)
  for (let at = 1; at <= keyCount; at++) {
    const written = old.put(Buffer.from(`user/${String(at).padStart(9, "0")}`), row)
    if (at % batchRows === 0 || at === keyCount) await written
  }
}

async function encrypt(): Promise<void> {
  await pass(old, old, seal)
  await pass(old, fresh, verify)
  await pass(fresh, undefined, (_, row) => row)
}

/** A line is a number of keys to store, or the word `encrypt`. */
const answerTo = (line: string) =>
  Effect.as(
    Effect.promise(() => (line === "encrypt" ? encrypt() : fill(Number(line)))),
    {}
  )

NodeRuntime.runMain(Effect.scoped(Effect.andThen(GcTuning.ofProcess, AskedProcess.serve(answerTo))))
