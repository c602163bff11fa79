import { expect, it } from "vitest"
import { DiskWait } from "../../../../src/domain/replication/engine/DiskWait.ts"

const standing = () => ({ id: 1, term: 5, commit: 0, unstoredIndex: 10 })
const from = (leader: number, term: number, commit: number) => ({
  _tag: "Append",
  from: leader,
  term,
  commit
})

/** Waits for the log, and hears `newsAt(millis)` in each tick. Returns when the member was left behind. */
function waitOf(wait: DiskWait, millisMax: number, newsAt: (millis: number) => Array<object>) {
  const signs: Array<unknown> = []
  let behindAt: number | undefined
  wait.roundBegan()
  wait.began("log")
  for (let millis = 0; millis <= millisMax; millis += 100) {
    for (const message of newsAt(millis)) wait.heard(message)
    const sign = wait.tick(standing)
    if (sign !== undefined) signs.push(sign)
    if (wait.leftBehind !== undefined) behindAt ??= millis
  }
  wait.ended("log")
  return { behindAt, signs }
}

it.each([
  { name: "a majority commits at once", previous: 0, passedAt: 0, behindAt: 2_200 },
  { name: "the others are slow too", previous: 0, passedAt: 3_000, behindAt: 8_000 },
  { name: "its previous write was slow too", previous: 4_000, passedAt: 0, behindAt: 10_000 },
  { name: "its previous write hung", previous: 60_000, passedAt: 0, behindAt: 12_000 },
  { name: "the others commit only late", previous: 0, passedAt: 30_000, behindAt: 30_000 },
  { name: "the others cannot commit", previous: 0, passedAt: Infinity, behindAt: undefined }
])("if $name, a member is left behind after $behindAt ms", ({ behindAt, passedAt, previous }) => {
  const wait = new DiskWait(100)
  waitOf(wait, previous, () => [])
  const news = (millis: number) => [from(2, 5, millis >= passedAt ? 10 : 9), from(2, 5, 3)]
  expect(waitOf(wait, 60_000, news).behindAt).toBe(behindAt)
})

it("a leader of a later term leaves the member behind, until the member's next round", () => {
  const wait = new DiskWait(100)
  waitOf(wait, 4_000, () => [])
  const news = () => [from(3, 6, 0), from(2, 5, 9)]
  expect(waitOf(wait, 3_000, news)).toEqual({ behindAt: 2_000, signs: [] })
  expect(wait.leftBehind).toEqual({ disk: "log", leader: 3 })
  wait.roundBegan()
  expect(wait.leftBehind).toBeUndefined()
})

it.each([
  { name: "no leader", news: () => [] },
  { name: "a leader of an earlier term", news: () => [from(2, 4, 20)] },
  { name: "a candidate", news: () => [{ _tag: "Vote", from: 2, term: 6 }] }
])("a member that hears $name gives no sign, and keeps its clients", ({ news }) => {
  expect(waitOf(new DiskWait(100), 60_000, news)).toEqual({ behindAt: undefined, signs: [] })
})

it("a member keeps its clients if the leader falls silent early in the wait", () => {
  const news = (millis: number) => (millis < 1_000 ? [from(2, 5, 10)] : [])
  expect(waitOf(new DiskWait(100), 60_000, news).behindAt).toBeUndefined()
})

it("a waiting member gives a sign in each tick for 10 s, which confirms no read", () => {
  const heartbeat = { ...from(2, 5, 9), _tag: "Heartbeat", readPosition: 7 }
  const sign = { _tag: "HeartbeatResponse", from: 1, to: 2, term: 5, readPosition: 0 }
  const { signs } = waitOf(new DiskWait(100), 60_000, () => [heartbeat, heartbeat])
  expect(signs).toEqual(Array(100).fill(sign))
})

it("a member that writes a committed entry needs no further evidence than a heartbeat", () => {
  const wait = new DiskWait(100)
  wait.began("log")
  for (let millis = 0; millis <= 2_200; millis += 100) {
    wait.heard({ ...from(2, 5, 3), _tag: "Heartbeat" })
    wait.tick(() => ({ ...standing(), commit: 10 }))
  }
  expect(wait.leftBehind).toEqual({ disk: "log", leader: 2 })
})

it("a member that waits under a snapshot names the present leader, not the snapshot's sender", () => {
  const wait = new DiskWait(100)
  const ended = wait.staging(2)
  for (let millis = 0; millis <= 5_000; millis += 100) {
    expect(wait.leftBehind).toBeUndefined()
    wait.heard(from(3, 6, 10))
    wait.tick(standing)
  }
  expect(wait.leftBehind).toMatchObject({ disk: "state", leader: 3 })
  ended()
  expect(wait.leftBehind).toBeUndefined()
})

it("a member that waits under a snapshot is not left behind by a leader that is silent too", () => {
  const wait = new DiskWait(100)
  wait.staging(2)
  for (let millis = 0; millis < 60_000; millis += 100) wait.tick(standing)
  wait.heard(from(2, 5, 10))
  wait.tick(standing)
  expect([wait.leftBehind, wait.longest?.millis]).toEqual([undefined, 60_100])
})
