/** SPEC §12, §18: the main job in one short test, for `npm test`. `EncryptionEnable.test.ts` adds faults. */

import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as DiskScan from "../../scripts/processes/DiskScan.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as SessionWriters from "../../scripts/processes/SessionWriters.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { json, sealog } from "../support/ProcessSealog.ts"

const [key, value] = ["a-secret-name", "a value that was written in plaintext"]
/** The last text is the name of a key that the writers change throughout. */
const secrets = [key, value, "client-0/a"]

it.live(
  "`encryption enable` encrypts three processes under writes, applies each write once, and leaves no plaintext on their disks",
  () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.startWithKek(inPlaintext)
      const { directoryOf, endpoints, names } = cluster
      const secretsOnDisks = Effect.forEach(names, (name) =>
        Effect.map(
          Effect.promise(() => DiskScan.scan(directoryOf(name), secrets)),
          (places) => secrets.filter((_, at) => places[at]!.inLog || places[at]!.inState)
        )
      )
      /** Each member must apply all earlier writes before it answers. */
      const readEverywhere = Effect.gen(function* () {
        for (const name of names) {
          const entry = yield* (yield* cluster.clientOf(name)).get(key)
          assert.strictEqual(Buffer.from(entry!.value).toString(), value)
        }
      })
      const client = yield* cluster.clientOf(...names)
      const { revision } = yield* client.put(key, value)
      const writers = yield* SessionWriters.start([endpoints])
      yield* writers.more(5, "the beginning")
      yield* readEverywhere
      assert.deepStrictEqual(yield* secretsOnDisks, [secrets, secrets, secrets])

      const at = ["--endpoint", endpoints.map(Endpoint.format).join()]
      const answer = json(yield* sealog("encryption", "enable", "--yes", "--json", ...at))
      assert.containSubset(answer, { isClean: true, cutover: { wasAlreadyActive: false } })
      yield* writers.more(5, "the encryption")
      yield* writers.wroteOnce(client, [revision])
      yield* readEverywhere
      assert.deepStrictEqual(yield* secretsOnDisks, [[], [], []])
    })
)
