/**
 * SPEC §23: leases and locks on the command line, and leases in a cluster whose leader is paused and
 * killed.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import * as HeldLease from "../../src/layers/library/locks/HeldLease.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as SharedNode from "../support/SharedNode.ts"

const names = ["n1", "n2", "n3"]
const { assertRefused, json, sealog, sealogProcess } = Process
const sharedNode = SharedNode.make(SharedNode.plaintext)

describe("leases", () => {
  it.live(
    "can be granted, renewed, listed and revoked with `sealog lease`, and revoking a lease deletes its keys",
    () =>
      Effect.gen(function* () {
        const { address, prefix } = yield* sharedNode
        const at = ["--endpoint", address]
        const keyName = `${prefix}k`
        const granted = json(yield* sealog("lease", "grant", "600", ...at, "--json"))
        const { leaseId } = granted as { readonly leaseId: string }
        expect(granted).toEqual({
          leaseId: expect.stringMatching(/^[0-9a-f]{32}$/),
          ttlMillis: 600_000
        })
        yield* sealog("kv", "put", keyName, "v", "--lease", leaseId, ...at)
        expect(json(yield* sealog("lease", "keep", leaseId, "--once", ...at, "--json"))).toEqual({
          leaseId,
          ttlMillis: 600_000
        })
        // No other lease is listed, because `sealog lock` in the other test revokes its leases when it ends.
        expect(json(yield* sealog("lease", "list", ...at, "--json"))).toMatchObject({
          leases: [{ leaseId, ttlMillis: 600_000, keyCount: 1 }]
        })
        const revoked = yield* sealog("lease", "revoke", leaseId, ...at, "--json")
        expect(json(revoked)).toEqual({ wasThere: true })
        const [key, again, refused, tooShort] = yield* Effect.all(
          [
            sealog("kv", "get", keyName, ...at),
            sealog("lease", "revoke", leaseId, ...at, "--json"),
            sealog("kv", "put", keyName, "v", "--lease", leaseId, ...at),
            sealog("lease", "grant", "0.5", ...at)
          ],
          { concurrency: 2 }
        )
        assertRefused(key, /not found/)
        expect(json(again)).toEqual({ wasThere: false })
        assertRefused(refused, /LeaseUnknown/)
        assertRefused(tooShort, /LeaseTimeOutOfRange/)
      })
  )

  it.live("survive a paused and a killed leader, and expire once they are no longer renewed", () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("leases")
      const cluster = yield* Cluster.start({ directory, names })
      const endpoints = names.map((name) => Endpoint.format(cluster.endpointOf(name)))
      const client = yield* Layer.build(SealogClient.layer({ endpoints }))
      const store = Context.get(client, KvStore)
      const key = Buffer.from("k")
      const isThere = Effect.map(store.get(key), (entry) => entry !== undefined)
      yield* Effect.scoped(
        Effect.gen(function* () {
          const held = yield* Effect.provideContext(HeldLease.make({ ttlMillis: 8_000 }), client)
          yield* store.put(key, key, { lease: held.leaseId })
          const paused = yield* cluster.leader
          cluster.nodes.get(paused)!.kill("SIGSTOP")
          yield* Cluster.until(
            "another leader",
            Effect.map(isThere, (isPresent) => {
              expect(isPresent).toBe(true)
              return isPresent
            })
          )
          cluster.nodes.get(paused)!.kill("SIGCONT")
          yield* cluster.kill(yield* cluster.leader)
          expect(yield* isThere).toBe(true)
          expect(held.isLost()).toBe(false)
        })
      )
      expect(yield* isThere).toBe(false)
    })
  )
})

it.live(
  "sealog lock runs one command at a time, passes its fencing number, and returns its exit code",
  () =>
    Effect.gen(function* () {
      const directory = yield* Process.temporaryDirectory
      const { address, prefix } = yield* sharedNode
      const lock = (line: string) =>
        sealogProcess("lock", `${prefix}job`, "--endpoint", address, "--", "sh", "-c", line)
      // If two commands ran at the same time, one of them would fail because the folder exists.
      const alone = `mkdir ${directory}/alone && sleep 0.1 && rmdir ${directory}/alone && echo $SEALOG_FENCING`
      const ended = yield* Effect.all([lock(alone), lock(alone), lock(alone)], { concurrency: 3 })
      const numbers = ended.map(({ code, stderr, stdout }) => {
        expect([code, stderr]).toEqual([0, ""])
        return Number(stdout)
      })
      expect(new Set(numbers).size).toBe(3)
      const [failed, missing] = yield* Effect.all(
        [
          lock("exit 7"),
          sealogProcess("lock", `${prefix}job`, "--endpoint", address, "--", "no-such-program")
        ],
        { concurrency: 2 }
      )
      expect(failed).toMatchObject({ code: 7, stdout: "", stderr: "" })
      assertRefused(missing, /no-such-program could not be run/)
    })
)
