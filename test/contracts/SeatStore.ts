/** What every layer of `SeatStore` guarantees (SPEC §25). Each case gets a new log. */
import { expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Seat from "../../src/domain/replication/postgres/Seat.ts"
import * as SeatTurn from "../../src/layers/replication/postgres/SeatTurn.ts"
import { SeatStore } from "../../src/services/replication/SeatStore.ts"
import { SharedLog } from "../../src/services/replication/SharedLog.ts"

const [one, other] = ["a", "b"].map((digit) => digit.repeat(2 * Seat.holderBytes))

const claim = (expected: string, body: string) =>
  SeatStore.use((store) => store.claim({ expected, body }))
const keep = (holder: string, beat: number | "free") =>
  SeatStore.use((store) => store.keep({ expected: holder, body: Seat.bodyOf(holder, beat) }))
const read = SeatStore.use((store) => store.read)

/** No case here waits for a synchronous standby. */
export const prompt = {
  "a late copy of a claim, a beat or a leave changes nothing": Effect.gen(function* () {
    expect(yield* keep(one, 1), "a beat creates no seat").toBe(false)
    expect(yield* read).toBe(Seat.absent)
    expect(yield* claim(Seat.absent, Seat.bodyOf(one, 0))).toBe(true)
    expect(yield* claim(Seat.absent, Seat.bodyOf(other, 0)), "a second claim").toBe(false)
    expect(yield* keep(other, 1), "another holder's beat").toBe(false)
    expect(yield* keep(one, 10), "a beat after lost ones").toBe(true)
    expect(yield* keep(one, 9), "a late beat").toBe(false)
    expect(yield* claim(Seat.bodyOf(one, 0), Seat.bodyOf(other, 1)), "a late claim").toBe(false)
    expect(yield* keep(one, "free")).toBe(true)
    expect(yield* keep(one, 11), "a late beat on a free seat").toBe(false)
    expect(yield* claim(Seat.bodyOf(one, "free"), Seat.bodyOf(other, 2))).toBe(true)
    expect(yield* keep(one, "free"), "a late leave").toBe(false)
    expect(yield* read).toBe(Seat.bodyOf(other, 2))
  }),
  "the slower of two claims loses, and a holder learns that it has lost the seat": Effect.gen(
    function* () {
      const [quick, slow] = [yield* SeatTurn.make, yield* SeatTurn.make]
      const notice = Effect.succeed({})
      const race = slow.take(({ mayClaim }) =>
        mayClaim
          ? Effect.andThen(
              quick.take(() => notice),
              notice
            )
          : Effect.fail("waits")
      )
      expect(yield* Effect.flip(race)).toBe("waits")
      expect(yield* quick.beat(notice)).toBe(true)
      yield* claim(yield* read, Seat.bodyOf(other, 0))
      expect(yield* quick.beat(notice)).toBe(false)
    }
  )
}

export const durable = {
  "a record replaces only the body that was read": Effect.gen(function* () {
    const { record } = yield* SeatStore
    const body = Seat.bodyOf(other, "free")
    yield* claim(Seat.absent, Seat.bodyOf(one, 0))
    yield* keep(one, 1)
    expect(yield* record({ expected: Seat.bodyOf(one, 0), body })).toBe(false)
    expect(yield* record({ expected: Seat.bodyOf(one, 1), body })).toBe(true)
    expect(yield* read).toBe(body)
  }),
  "the seat outlasts the beginning of a move": Effect.gen(function* () {
    const log = yield* SharedLog
    const lead = { term: 2, leader: "mover" }
    yield* claim(Seat.absent, Seat.bodyOf(one, 0))
    yield* log.lead(lead)
    yield* log.begin(lead, { term: 1, index: 5 })
    expect(yield* read).toBe(Seat.bodyOf(one, 0))
  })
}

/** `on` provides the services of the named log. All logs are in one database. */
export const keepsSeatsSeparate = Effect.fnUntraced(function* (on) {
  const [first, beaten, taken] = [Seat.bodyOf(one, 0), Seat.bodyOf(one, 1), Seat.bodyOf(other, 0)]
  const logs = ["idle", "beaten", "claimed", "recorded"]
  for (const log of logs) expect(yield* claim(Seat.absent, first).pipe(on(log))).toBe(true)
  yield* keep(one, 1).pipe(on("beaten"))
  yield* claim(first, taken).pipe(on("claimed"))
  yield* SeatStore.use(({ record }) => record({ expected: first, body: taken })).pipe(
    on("recorded")
  )
  const seats = yield* Effect.forEach([...logs, "unused"], (log) => read.pipe(on(log)))
  expect(seats).toEqual([first, beaten, taken, taken, Seat.absent])
})
