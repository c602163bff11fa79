/**
 * SPEC §17: a data file that LMDB cannot open is rejected with a one-sentence error. The files are opened in
 * another process, because damage that LMDB does not detect may crash the process.
 */
import { spawnSync } from "node:child_process"
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { open } from "lmdb"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import * as LmdbHeader from "../../../src/layers/storage/LmdbHeader.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const directory = mkdtempSync(join(tmpdir(), "sealog-header-"))
const dataFile = join(directory, "log", "data.mdb")
const second = 8192

/** A file that LMDB has written. The second meta record is the newer. */
let file: Buffer
let newFile: Buffer
let compactFile: Buffer
const earlierFiles: Array<Buffer> = []
beforeAll(async () => {
  mkdirSync(join(directory, "log"))
  const environment = open({
    path: join(directory, "log"),
    pageSize: second,
    overlappingSync: false
  })
  newFile = readFileSync(dataFile)
  const table = environment.openDB({ name: "a" })
  for (let count = 0; count < 8 || !isSecondNewer(); count++) {
    earlierFiles.push(readFileSync(dataFile))
    await table.put("key", count)
  }
  mkdirSync(join(directory, "compact"))
  await environment.backup(join(directory, "compact"), true)
  compactFile = readFileSync(join(directory, "compact", "data.mdb"))
  await environment.close()
  file = readFileSync(dataFile)
})
afterAll(() => rmSync(directory, { recursive: true, force: true }))

const transactionAt = 152
const isSecondNewer = () => {
  const bytes = readFileSync(dataFile)
  return bytes.readBigUInt64LE(second + transactionAt) > bytes.readBigUInt64LE(transactionAt)
}

const module = new URL("../../../src/layers/storage/LmdbEnvironment.ts", import.meta.url).href
const program = `
  import * as Effect from "effect/Effect"
  import { acquire } from ${JSON.stringify(module)}
  for (const directory of process.argv.slice(1)) {
    const options = { directory, environment: "log", tables: ["a"], mapSizeBytes: 2 ** 26 }
    const message = await Effect.runPromise(Effect.scoped(acquire(options)).pipe(
      Effect.match({ onSuccess: () => "opened", onFailure: ({ message }) => message })))
    console.log(message)
  }`

/** Returns the result of opening each file. The list is shorter if the process crashed. */
const opened = (...files: ReadonlyArray<Uint8Array>): ReadonlyArray<string> => {
  const directories = files.map((bytes) => {
    const path = mkdtempSync(join(directory, "file-"))
    mkdirSync(join(path, "log"))
    writeFileSync(join(path, "log", "data.mdb"), bytes)
    return path
  })
  const options = ["--input-type=module", "--eval", program, ...directories]
  const { signal, stdout, stderr } = spawnSync(process.execPath, options, { encoding: "utf8" })
  expect({ signal, stderr }).toEqual({ signal: null, stderr: "" })
  return stdout.trimEnd().split("\n")
}

/** Returns a copy of the file with a range of bytes replaced. */
const withBytes = (value: number, from: number, until: number) =>
  Buffer.from(file).fill(value, from, until)

describe("a data file of LMDB", () => {
  it("opens when it is new, after each commit, and if a commit was interrupted before it wrote the header", () => {
    const files = [newFile, ...earlierFiles, file]
    const interrupted = files
      .slice(1)
      .map((next, at) =>
        Buffer.concat([files[at]!.subarray(0, 2 * second), next.subarray(2 * second)])
      )
    expect(new Set(opened(...files, ...interrupted))).toEqual(new Set(["opened"]))
  })

  it("is refused if it was made by LMDB's compacting copy, and the error names that cause", () => {
    expect(opened(compactFile)[0]).toMatch(/commits 0 and 9.*compacting copy.*replace this node/)
  })

  it("is refused if its header is damaged, and the error explains how to recover", () => {
    const { below } = seededNumbers(1)
    const none = "MDB_INVALID: File is not an LMDB file"
    const damages: ReadonlyArray<readonly [Uint8Array, string]> = [
      [file.subarray(0, 100), none],
      [file.subarray(0, second), none],
      [withBytes(0, second, second + 4096), "its headers are of the commits 8 and 0"],
      [withBytes(0, transactionAt, transactionAt + 1), "its headers are of the commits 0 and 9"],
      [withBytes(8, second + transactionAt, second + transactionAt + 1), "its headers"],
      [
        withBytes(7, transactionAt, transactionAt + 1).fill(
          8,
          second + transactionAt,
          second + transactionAt + 1
        ),
        "its headers are of the commits 7 and 8"
      ],
      [withBytes(0, 48, 52).fill(2, 50, 51), "invalid page size 131072)"],
      [withBytes(0, 18, 20), none],
      [withBytes(9, 28, 29), "MDB_VERSION_MISMATCH"],
      [file.map(() => below(256)), "invalid page size"],
      [Buffer.alloc(file.length), "invalid page size 0)"],
      [withBytes(0, 48, 52), "invalid page size 0)"],
      [withBytes(1, 48, 49), "invalid page size 8193)"],
      [withBytes(0, second + 48, second + 52), "conflicting page sizes 8192 and 0)"]
    ]
    const results = opened(...damages.map(([damaged]) => damaged))
    expect(results).toHaveLength(damages.length)
    for (const [at, [, reason]] of damages.entries()) {
      expect(results[at]).toContain(`log/data.mdb is damaged (${reason}`)
      expect(results[at]).toMatch(/replace this node.*sealog recover/)
    }
  })

  it("passes the check with damage that loses nothing: in the older header, or in a state's newest commit", () => {
    const path = join(directory, "checked.mdb")
    writeFileSync(path, Buffer.from(earlierFiles.at(-1)!).fill(0, second + 48, second + 52))
    expect(() => LmdbHeader.check(path, "log")).not.toThrow()
    writeFileSync(path, withBytes(0, second, second + 4096))
    expect(() => LmdbHeader.check(path, "state")).not.toThrow()
  })
})
