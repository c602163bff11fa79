/** SPEC §15: how a node answers nodes that ask to join. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { type MemberId, NodeName } from "../../../../src/domain/Ids.ts"
import type { Introduction } from "../../../../src/domain/replication/peer/Introduction.ts"
import * as IntroductionsLive from "../../../../src/layers/node/joining/IntroductionsLive.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { Introductions } from "../../../../src/services/node/Introductions.ts"
import { incarnationOf, openingOf } from "../../../support/PeerIdentities.ts"

const introductionOf = (id: number): Introduction => ({
  nodeName: NodeName.make(`n${id}`),
  incarnation: incarnationOf(id),
  address: { host: "h", port: id },
  listDigest: undefined,
  hasKek: true,
  softwareVersion: "1"
})

const memberOf = (id: number) => ({
  id: id as MemberId,
  nodeName: NodeName.make(`n${id}`),
  incarnation: incarnationOf(id),
  address: { host: "h", port: id }
})

const live = IntroductionsLive.layer.pipe(Layer.provide(Layer.succeed(Boot, openingOf(1))))

const waiting = { _tag: "Waiting", leader: undefined }

describe("a member that receives join requests (introductions)", () => {
  it.effect(
    "answers `Waiting`, and does not remember the requesting node, until it has the member list",
    () =>
      Effect.gen(function* () {
        const { answer, newest } = yield* Introductions
        expect(answer(introductionOf(2))).toEqual(waiting)
        expect(newest(NodeName.make("n2"))).toBeUndefined()
      }).pipe(Effect.provide(live))
  )

  it.effect(
    "answers `Admitted` to a node in the member list, and `Waiting` to any other node, which it remembers for 30 seconds",
    () =>
      Effect.gen(function* () {
        const { answer, attach, newest } = yield* Introductions
        const members = [memberOf(1)]
        attach({ members: () => members, leader: () => 1 as MemberId })
        const fourth = introductionOf(4)
        expect(answer(fourth)).toEqual({ _tag: "Waiting", leader: { host: "h", port: 1 } })
        yield* TestClock.adjust("30 seconds")
        expect(newest(fourth.nodeName)).toBe(fourth)
        yield* TestClock.adjust("1 millis")
        expect(newest(fourth.nodeName)).toBeUndefined()
        members.push(memberOf(4))
        const { clusterId } = openingOf(1)
        expect(answer(fourth)).toEqual({ _tag: "Admitted", clusterId, memberId: 4 })
        expect(newest(fourth.nodeName)).toBeUndefined()
      }).pipe(Effect.provide(live))
  )

  it.effect("forgets a node that was admitted or removed, so its name can be reused", () =>
    Effect.gen(function* () {
      const { answer, attach, forget, newest, waiting } = yield* Introductions
      const members = [memberOf(1)]
      attach({ members: () => members, leader: () => 1 as MemberId })
      const [fourth, fifth] = [introductionOf(4), introductionOf(5)]
      answer(fourth)
      answer(fifth)
      expect(waiting()).toEqual([fourth, fifth])
      members.push(memberOf(4), memberOf(5))
      expect(waiting()).toEqual([])
      answer(fourth)
      expect(newest(fourth.nodeName)).toBeUndefined()
      forget(fifth.nodeName)
      expect(newest(fifth.nodeName)).toBeUndefined()
      members.length = 1
      expect(waiting()).toEqual([])
    }).pipe(Effect.provide(live))
  )
})
