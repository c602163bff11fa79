/** The contract of `Transport`, run against each of its layers (SPEC §9). */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { LogIndex, MemberId, Term } from "../../src/domain/Ids.ts"
import type { Message } from "../../src/domain/replication/raft/Message.ts"
import type { Receiver, Transport } from "../../src/services/replication/Transport.ts"
import { until } from "../support/Sockets.ts"

export { until }

export const member = (id: number) => id as MemberId

/** A configuration that knows every member id that a test uses. */
export const allKnown = { nextMemberId: member(1000) }

/** Returns a heartbeat that carries a number to identify it. Its own term keeps it from replacing another. */
export const numbered = (from: number, to: number, number: number): Message => ({
  _tag: "Heartbeat",
  from: member(from),
  to: member(to),
  term: (1 + number) as Term,
  commit: 0 as LogIndex,
  readPosition: number
})

/** A transport and everything that it has received. */
export class Post {
  readonly transport: Transport["Service"]
  readonly messages: Array<Message> = []
  readonly unreachable: Array<MemberId> = []
  /** Handles an incoming snapshot. */
  takeIn: NonNullable<Receiver["snapshot"]> = () => Effect.void

  constructor(transport: Transport["Service"]) {
    this.transport = transport
    transport.attach({
      message: (message) => void this.messages.push(message),
      unreachable: (peer) => void this.unreachable.push(peer),
      snapshot: (message, bytes) => this.takeIn(message, bytes)
    })
  }

  /** Returns the numbers of the heartbeats received from a member, in order. */
  numbersFrom(from: number): ReadonlyArray<number> {
    return this.messages.flatMap((message) =>
      message._tag === "Heartbeat" && message.from === from ? [message.readPosition] : []
    )
  }
}

/** Opens members 1 … count that know each other. */
export type Open = (count: number) => Effect.Effect<ReadonlyArray<Post>, never, Scope.Scope>

export function suite(name: string, open: Open): void {
  describe(`Transport: ${name}`, () => {
    it.live("delivers what one member sends another, in order, to nobody else", () =>
      Effect.scoped(
        Effect.gen(function* () {
          const [one, two, three] = (yield* open(3)) as [Post, Post, Post]
          const hello = () => one.transport.send([numbered(1, 2, 0)])
          yield* until(() => two.numbersFrom(1).length > 0, hello)
          const before = two.messages.length
          for (let at = 1; at <= 200; at += 2) {
            one.transport.send([numbered(1, 2, at), numbered(1, 2, at + 1)])
          }
          yield* until(() => two.numbersFrom(1).at(-1) === 200)
          const sent = two.numbersFrom(1).filter((number) => number > 0)
          expect(sent).toEqual(Array.from({ length: 200 }, (_, at) => at + 1))
          expect(two.messages.length).toBeGreaterThanOrEqual(before + 200)
          expect(three.messages).toEqual([])
        })
      )
    )

    it.live("delivers messages in both directions between all three members at the same time", () =>
      Effect.scoped(
        Effect.gen(function* () {
          const posts = yield* open(3)
          const pairs = [1, 2, 3].flatMap((from) =>
            [1, 2, 3].filter((to) => to !== from).map((to) => [from, to] as const)
          )
          const sendAll = () => {
            for (const [from, to] of pairs) {
              posts[from - 1]!.transport.send([numbered(from, to, 7)])
            }
          }
          const hasAll = () =>
            pairs.every(([from, to]) => posts[to - 1]!.numbersFrom(from).includes(7))
          yield* until(hasAll, sendAll)
          for (const { transport } of posts) {
            expect(transport.connections().map(({ isConnected }) => isConnected)).toEqual([
              true,
              true
            ])
          }
        })
      )
    )

    it.live("drops messages for an unknown member, and keeps working", () =>
      Effect.scoped(
        Effect.gen(function* () {
          const [one, two] = (yield* open(2)) as [Post, Post]
          one.transport.send([numbered(1, 9, 1)])
          yield* until(
            () => two.numbersFrom(1).includes(2),
            () => one.transport.send([numbered(1, 9, 1), numbered(1, 2, 2)])
          )
          expect(two.numbersFrom(1)).not.toContain(1)
        })
      )
    )

    it.live(
      "exchanges messages with a member that joined after its last known configuration, until it learns that this member was removed",
      () =>
        Effect.scoped(
          Effect.gen(function* () {
            const [one, two] = (yield* open(2)) as [Post, Post]
            // Member 1's configuration predates member 2.
            one.transport.setPeers([], { nextMemberId: member(2) })
            yield* until(
              () => one.numbersFrom(2).includes(1),
              () => two.transport.send([numbered(2, 1, 1)])
            )
            yield* until(
              () => two.numbersFrom(1).includes(2),
              () => one.transport.send([numbered(1, 2, 2)])
            )
            one.transport.setPeers([], { nextMemberId: member(3) })
            const receivedCount = one.messages.length
            const failures = two.unreachable.length
            const sending = () => two.transport.send([numbered(2, 1, 3)])
            yield* until(() => two.unreachable.length > failures, sending)
            yield* until(() => two.unreachable.length > failures + 1, sending)
            expect(one.messages.slice(receivedCount)).toEqual([])
          })
        )
    )

    it.live("accepts no more messages from a member that is no longer a peer", () =>
      Effect.scoped(
        Effect.gen(function* () {
          const [one, two] = (yield* open(2)) as [Post, Post]
          const sending = () => one.transport.send([numbered(1, 2, 1)])
          yield* until(() => two.messages.length > 0, sending)
          two.transport.setPeers([], allKnown)
          expect(two.transport.connections()).toEqual([])
          yield* until(() => one.unreachable.length > 0, sending)
          const receivedCount = two.messages.length
          for (let at = 0; at < 20; at++) sending()
          yield* until(() => one.unreachable.length > 1, sending)
          expect(two.messages.length).toBe(receivedCount)
        })
      )
    )
  })
}
