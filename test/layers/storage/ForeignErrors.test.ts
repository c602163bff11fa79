/** Under Jest, `Error` belongs to another context, so Node's own errors are not instances of it. */
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { runInNewContext } from "node:vm"
import { afterEach, beforeEach, describe, expect, it, vi } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import { adviceOnWrite } from "../../../src/domain/base/bytes/Errors.ts"
import * as RpcClientSocket from "../../../src/layers/client/RpcClientSocket.ts"
import * as SystemReason from "../../../src/layers/procedures/SystemReason.ts"
import * as DataDirectoryLock from "../../../src/layers/storage/DataDirectoryLock.ts"

const temporaryDirectory = TemporaryDirectory.make("foreign-errors")
const open = (directory: string) => Layer.build(DataDirectoryLock.layer({ directory }))
const missingFile = () => Result.merge(Result.try(() => readFileSync("/no/such/file")))

describe("errors of Node.js in another VM context, as under Jest", () => {
  beforeEach(() => void vi.stubGlobal("Error", runInNewContext("Error")))
  afterEach(() => void vi.unstubAllGlobals())

  it("are not instances of Error", () => {
    expect(missingFile()).toMatchObject({ code: "ENOENT" })
    expect(missingFile() instanceof Error).toBe(false)
  })

  it.live(
    "do not prevent the creation of a data directory whose parent directories are missing",
    () =>
      Effect.gen(function* () {
        const directory = join(yield* temporaryDirectory, "a", "b", "c")
        yield* open(directory)
        expect(existsSync(join(directory, "LOCK"))).toBe(true)
      })
  )

  it.live("do not prevent a locked data directory from being reported as DataDirectoryLocked", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      yield* open(directory)
      expect((yield* Effect.flip(open(directory)))._tag).toBe("DataDirectoryLocked")
    })
  )

  it.live("still have their code (ENOENT) shown in the message of a failed connection", () =>
    Effect.gen(function* () {
      const path = join(yield* temporaryDirectory, "SOCKET")
      const failure = yield* Effect.flip(RpcClientSocket.connect({ path }))
      expect(failure.message).toContain("ENOENT")
    })
  )

  it("are still recognized by their code, so messages include the system's reason and the advice for LMDB damage", () => {
    expect(SystemReason.of(new Error("failed", { cause: missingFile() }))).toContain("ENOENT")
    const ofLmdb = Object.assign(missingFile() as object, { code: -30796 })
    expect(adviceOnWrite(ofLmdb).join()).toContain("may be damaged")
  })
})
