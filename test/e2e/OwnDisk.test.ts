/** SPEC §8: a node's log and state may each be on a separate disk, from the first start. */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { serveArguments } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import type { MemberId } from "../../src/domain/Ids.ts"
import * as Mount from "../support/Mount.ts"
import * as Process from "../support/ProcessSealog.ts"

const sizeMebibytes = 512
const names = ["log", "state"] as const

/** Mounts an empty disk with a `lost+found` folder, as `mkfs.ext4` creates it. */
const newDisk = Effect.fnUntraced(function* (path: string) {
  const mounted = yield* Mount.tmpfsAt(path, { sizeMebibytes })
  if (typeof mounted !== "string") mkdirSync(join(path, "lost+found"))
  return mounted
})

/** Starts the node, runs `use`, and stops the node cleanly. */
const during = <A, E>(
  options: Parameters<typeof Process.serve>[0],
  use: (client: Effect.Success<ReturnType<typeof PlainClient.connect>>) => Effect.Effect<A, E>
) =>
  Effect.gen(function* () {
    const node = yield* Process.serve(options)
    const answer = yield* use(yield* PlainClient.connect(node.endpoint))
    assert.strictEqual((yield* Process.stop(node, "SIGTERM")).code, 0)
    return answer
  }).pipe(Effect.scoped)

/** Scrubs the node. Each file must be rewritten on its own disk, because a rename cannot cross disks. */
const scrubbed = (client: PlainClient.Client) =>
  Effect.gen(function* () {
    const { wasClean } = yield* client.call("ScrubMember", { memberId: 1 as MemberId, again: true })
    assert.isFalse(wasClean)
  })

describe("a node whose log and state have disks of their own", () => {
  it.live(
    "keeps its data on those disks across restarts, and refuses to start if they are not mounted",
    (context) =>
      Effect.gen(function* () {
        const options = yield* Process.fresh
        const { directory } = options
        for (const name of names) mkdirSync(join(directory, name), { recursive: true })
        const mounted = Effect.gen(function* () {
          for (const name of names) {
            const disk = yield* newDisk(join(directory, name))
            if (typeof disk === "string") return disk
          }
          // Simulate the remains of an earlier attempt that a power loss interrupted.
          mkdirSync(join(directory, "log/new.unfinished"))
          writeFileSync(join(directory, "log/new.unfinished/data.mdb"), Buffer.alloc(16_384))
          yield* during(options, (client) => client.put("k", "v"))
          yield* during(options, scrubbed)
          const entry = yield* during(options, (client) => client.get("k"))
          assert.strictEqual(Buffer.from(entry!.value).toString(), "v")
          const files = ["data.mdb", "lock.mdb", "lost+found"]
          assert.deepStrictEqual(readdirSync(join(directory, "log")).sort(), files)
          assert.isFalse(existsSync(join(directory, "state/data.mdb")))
          return undefined
        })
        const complaint = yield* Effect.scoped(mounted)
        if (complaint !== undefined) return context.skip(`no tmpfs here, reason: ${complaint}`)

        // Both disks are unmounted, so their directories exist but are empty.
        const refused = yield* Process.sealogProcess(...serveArguments(options))
        Process.assertRefused(
          refused,
          /log\/data\.mdb is damaged \(it is missing, or its disk is not mounted\)/
        )
        assert.deepStrictEqual(readdirSync(join(directory, "log")), [])

        // Mount an empty disk instead of the disk that holds this state's log.
        mkdirSync(join(directory, "state/0"))
        yield* newDisk(join(directory, "log"))
        const wrong = yield* Process.sealogProcess(...serveArguments(options))
        Process.assertRefused(
          wrong,
          /log\/data\.mdb is damaged \(it is missing, or its disk is not mounted\)/
        )
      })
  )
})
