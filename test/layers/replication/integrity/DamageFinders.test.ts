/** SPEC §26: an audit marks its member, and a damaged page convicts and blocks no other row. */

import { randomBytes } from "node:crypto"
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { RecordCorrupted } from "../../../../src/domain/base/bytes/Errors.ts"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import { RandomIds } from "../../../../src/domain/encryption/names/RandomIds.ts"
import { StateScan } from "../../../../src/domain/replication/integrity/StateScan.ts"
import type { StateReader } from "../../../../src/domain/storage/StateTransaction.ts"
import { Audit } from "../../../../src/services/encryption/Audit.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { encrypted, flip } from "../../../support/FlippedRows.ts"
import { inTime, until } from "../../../support/FrontedCluster.ts"
import { rewriteInSteps } from "../../../support/NodeCalls.ts"
import { groupId } from "../../../support/SealingRows.ts"

const damage = new RecordCorrupted({ record: "kv", groupId, reason: "inconsistent" })

it.effect("an audit that finds an unreadable value marks the member as damaged", () =>
  Effect.gen(function* () {
    const { cluster, leader, marks } = yield* encrypted(12)
    const audit = inTime(Context.get(cluster.services(leader), Audit).read)
    yield* audit
    expect([...marks]).toEqual([])
    yield* inTime(cluster.on(leader, flip("kv", "b", 0)))
    expect((yield* audit).values.unreadableCount).toBe(1)
    expect([...marks]).toEqual([leader])
  })
)

it.effect("a rewrite in steps marks only the member whose copy of a value is damaged", () =>
  Effect.gen(function* () {
    const { cluster, followers, leader, marks } = yield* encrypted(12)
    const { rotateDek } = Context.get(cluster.services(leader), EncryptionAdmin)
    yield* inTime(cluster.on(followers[0], flip("kv", "b")))
    yield* inTime(
      Effect.andThen(rotateDek({ purpose: "storage" }), cluster.on(leader, rewriteInSteps))
    )
    yield* until(() => Boolean(cluster.applier(followers[0]).resealing?.endedIndex))
    expect([...marks]).toEqual([followers[0]])
  })
)

it.effect(
  "an integrity scan whose state reader throws reads the same rows again with a new reader, and reports no false damage",
  () =>
    Effect.gen(function* () {
      const { cluster, leader } = yield* encrypted(12)
      const { reader } = Context.get(cluster.services(leader), StateStore)
      const { get: keys } = Context.get(cluster.services(leader), Keystore)
      let hasFailed = false
      const failing: StateReader = {
        range: reader.range,
        get: (table, key) => {
          hasFailed ||= table === "kv"
          if (hasFailed) throw damage
          return reader.get(table, key)
        }
      }
      const scan = new StateScan({ counters: new Counters(), groupId, keys })
      scan.advance(failing, () => false)
      scan.advance(reader, () => false)
      expect([hasFailed, scan.isComplete, scan.findings.listed]).toEqual([true, true, []])
    })
)

it("generating a random row id retries if the id falls on a damaged LMDB page, and throws if every attempt does", () => {
  const rowIdAfter = (failureCount: number): number => {
    let drawCount = 0
    const range = () => {
      if (drawCount++ < failureCount) throw damage
      return []
    }
    return new RandomIds({ get: () => undefined, range }, randomBytes).rowId("kv", new Set())
  }
  expect(() => rowIdAfter(3)).not.toThrow()
  expect(() => rowIdAfter(1_000)).toThrow(damage)
})
