/** SPEC §12, §18: each single step of an encryption changes the node as its command reports. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { EncryptionStatus } from "../../../../src/domain/server/api/AdminApi.ts"
import * as Process from "../../../support/ProcessSealog.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const cutover = ["enable-storage-envelope", "enable-raft-envelope"]

/** Serves a node that has one value from before the encryption. */
const nodeAfter = Effect.fnUntraced(function* (...steps: ReadonlyArray<string>) {
  const at = ["--endpoint", (yield* servedNode).address]
  const run = (line: string) => Process.sealog("encryption", ...line.split(" "), ...at)
  const succeed = (line: string) => Process.succeed("encryption", ...line.split(" "), ...at)
  const status = Effect.map(succeed("status --json"), (text): EncryptionStatus => JSON.parse(text))
  const storageKeyId = Effect.map(
    status,
    ({ keys }) => keys.find(({ isActive, purpose }) => isActive && purpose === "storage")!.id
  )
  yield* Process.succeed("kv", "put", "k", "v", ...at)
  yield* Effect.forEach(steps, succeed)
  return { run, status, storageKeyId, succeed }
})

it.live("`enable-raft-envelope` begins phase 2, but not with `--dry-run`", () =>
  Effect.gen(function* () {
    const { status, succeed } = yield* nodeAfter("enable-storage-envelope")
    expect(yield* succeed("enable-raft-envelope --dry-run")).toMatch(/^n1 .* ok$/m)
    expect((yield* status).phase).toBe(1)
    const answer = yield* succeed("enable-raft-envelope")
    const { cutoverIndex, phase } = yield* status
    expect(phase).toBe(2)
    expect(answer).toContain(`the log enabled; entries above index ${cutoverIndex} are sealed`)
  })
)

it.live("`rewrite` reports each member, waits for the end and names the key", () =>
  Effect.gen(function* () {
    const { run, storageKeyId, succeed } = yield* nodeAfter(...cutover)
    for (const _ of ["plaintext", "an old key"]) {
      const ended = new RegExp(`ended at index [1-9]\\d*: .* under key ${yield* storageKeyId},`)
      expect(yield* run("rewrite")).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(ended),
        stderr: expect.stringMatching(/^n1: scrubbing its files.*^n1: done in \d+ ms$/ms)
      })
      yield* succeed("rotate-dek --purpose storage")
    }
  })
)

it.live("after a rewrite, `scrub` replaces the files a second time only with `--again`", () =>
  Effect.gen(function* () {
    const { run } = yield* nodeAfter(...cutover, "rewrite")
    const scrubbed = {
      code: 0,
      stdout: expect.stringMatching(/^1 of 1 members have new files/),
      stderr: expect.stringMatching(/snapshot save.*: scrubbing its files.*: done in \d+ ms/s)
    }
    expect(yield* run("scrub")).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^none of the 1 members needs a scrub/),
      stderr: expect.stringContaining("already scrubbed")
    })
    expect(yield* run("scrub --again")).toMatchObject(scrubbed)
  })
)

it.live("`rotate-dek --replaces` rotates once, and `retire-dek` then deletes the old key", () =>
  Effect.gen(function* () {
    const { status, storageKeyId, succeed } = yield* nodeAfter(...cutover)
    const old = yield* storageKeyId
    const rotate = succeed(`rotate-dek --purpose storage --replaces ${old}`)
    expect(yield* rotate).toContain(`storage key ${old} rotated at index`)
    const active = yield* storageKeyId
    expect(yield* rotate).toContain(`key ${old} was already rotated; key ${active} has been active`)
    yield* Effect.forEach(["rewrite", `retire-dek ${old}`], succeed)
    const keys = (yield* status).keys.filter(({ purpose }) => purpose === "storage")
    expect(keys.map(({ id }) => id)).toEqual([active])
  })
)
