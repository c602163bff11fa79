/** The `kv` commands explain common mistakes with a prefix, without repeating a key. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { SealogClient, SealogLocks } from "../../../src/client.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { servedNode } from "../../support/ServedNode.ts"

const commandOfNode = Effect.map(
  servedNode,
  ({ address }) =>
    (line: string) =>
      CommandInProcess.run(`kv ${line} --endpoint ${address}`.split(" "))
)

it.live(
  "`kv get --prefix`, and `kv range` with a positional prefix, both fail and suggest `kv range --prefix`",
  () =>
    Effect.gen(function* () {
      const kv = yield* commandOfNode
      for (const line of [
        "get --prefix user/",
        "get user/ --prefix",
        "get --prefix=user/",
        "range user/"
      ]) {
        const { code, stderr } = yield* kv(line)
        expect([code, stderr], line).toEqual([1, expect.stringContaining("kv range --prefix")])
        expect(stderr).not.toContain("user/")
      }
      expect((yield* kv("range --prefix two words")).stderr).toContain("quote a value")
    })
)

it.live("the help of `kv delete` does not claim that `--prefix` defaults to all keys", () =>
  Effect.map(CommandInProcess.run(["kv", "delete", "--help"]), ({ stdout }) => {
    expect(stdout).toContain("Delete the keys with this prefix")
    expect(stdout).not.toContain("default: all keys")
  })
)

it.live("`kv delete` and its dry run refuse a `--from` that lacks `--prefix`", () =>
  Effect.gen(function* () {
    const kv = yield* commandOfNode
    yield* kv("put event/1 v")
    for (const command of ["delete --dry-run", "delete"]) {
      expect((yield* kv(`${command} --prefix event/ --from event/5`)).stderr).toBe("")
      const { code, stderr } = yield* kv(`${command} --prefix event/ --from 5`)
      expect([code, (yield* kv("range --count")).stdout]).toEqual([1, "1\n"])
      expect(stderr).toContain("--from does not begin with --prefix")
      expect(stderr).not.toMatch(/event|5/)
    }
  })
)

it.live("`kv delete` spares the key of a lock in a range, and `kv range` shows it", () =>
  Effect.gen(function* () {
    const { address } = yield* servedNode
    const kv = (line: string) =>
      Effect.map(
        CommandInProcess.run(`kv ${line} --endpoint ${address}`.split(" ")),
        ({ stdout }) => stdout.trim()
      )
    const steps = Effect.gen(function* () {
      yield* kv("put job/state v")
      expect(yield* kv("delete --dry-run --prefix job/")).toContain("would delete 1 key;")
      expect(yield* kv("delete --prefix job/")).toContain("deleted 1 key,")
      expect(yield* kv("range --prefix job/ --count")).toBe("1")
      const key = yield* kv("range --prefix job/ --keys-only")
      expect(yield* kv(`delete ${key}`)).toContain("deleted at revision")
    })
    const client = SealogClient.layer({ endpoints: [address] })
    yield* Effect.provide(
      SealogLocks.withLock(steps, "job"),
      Layer.provide(SealogLocks.layer(), client)
    )
  })
)
