import { describe, expect, it } from "vitest"
import type { Pin } from "../../../../src/domain/Ids.ts"
import { ByteBudget, ConnectionBudget } from "../../../../src/domain/server/shares/ByteBudget.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const limits = { connection: 10, node: 25 }

/** Requests bytes for connections and records the order in which they are granted. */
class Takers {
  readonly budget = new ByteBudget(limits)
  readonly connections = Array.from({ length: 4 }, () => new ConnectionBudget())
  readonly granted: Array<string> = []

  take(at: number, bytes: number, name = `${at}`, caller?: Pin): void {
    const granted = () => void this.granted.push(name)
    if (this.budget.take(this.connections[at]!, { bytes, caller, granted })) granted()
  }

  giveBack(at: number, bytes: number): void {
    this.budget.giveBack(this.connections[at]!, bytes)
  }
}

describe("the memory budget for responses to clients", () => {
  it("makes a connection wait once it has used up its share, and still serves other connections", () => {
    const takers = new Takers()
    takers.take(0, 8, "first")
    takers.take(0, 8, "second")
    takers.take(1, 8, "other")
    expect(takers.granted).toEqual(["first", "other"])
    takers.giveBack(0, 5)
    expect(takers.granted).toEqual(["first", "other"])
    takers.giveBack(0, 3)
    expect(takers.granted).toEqual(["first", "other", "second"])
  })

  it("serves waiting connections in turn when the node's limit is reached", () => {
    const takers = new Takers()
    for (const at of [0, 1]) takers.take(at, 10)
    takers.take(2, 5, "full")
    for (const name of ["2a", "2b", "2c"]) takers.take(2, 5, name)
    takers.take(3, 5, "3a")
    expect(takers.granted).toEqual(["0", "1", "full"])
    for (let at = 0; at < 4; at++) takers.giveBack(at < 2 ? 0 : 1, 5)
    expect(takers.granted.slice(3)).toEqual(["2a", "3a"])
    takers.giveBack(2, 5)
    expect(takers.granted.slice(5)).toEqual(["2b"])
  })

  it("does not let a small request overtake a large request that waits", () => {
    const takers = new Takers()
    for (const at of [0, 1]) takers.take(at, 10)
    takers.take(2, 10, "much")
    takers.take(3, 1, "little")
    expect(takers.granted).toEqual(["0", "1"])
    takers.giveBack(0, 10)
    expect(takers.granted).toEqual(["0", "1", "much", "little"])
  })

  it("queues a request for 0 bytes only behind its own caller and connection, and then needs no turn for it", () => {
    const takers = new Takers()
    for (const at of [0, 1]) takers.take(at, 10)
    takers.take(2, 10, "large")
    takers.take(3, 10, "next turn")
    for (const name of ["a", "b"]) takers.take(2, 0, name)
    takers.take(2, 0, "other caller", "pin" as Pin)
    takers.take(0, 0, "other connection")
    expect(takers.granted.slice(2)).toEqual(["other caller", "other connection"])
    takers.giveBack(0, 10)
    expect(takers.granted.slice(4)).toEqual(["large", "a", "b"])
  })

  it("serves the next request when a waiting request is withdrawn", () => {
    const takers = new Takers()
    for (const at of [0, 1]) takers.take(at, 10)
    const gone = { bytes: 10, granted: () => expect.unreachable() }
    expect(takers.budget.take(takers.connections[2]!, gone)).toBe(false)
    takers.take(3, 5, "next")
    takers.budget.withdraw(takers.connections[2]!, gone)
    expect(takers.granted).toEqual(["0", "1", "next"])
  })

  it("does not let a client's small requests overtake its large request, and still serves other clients", () => {
    const budget = new ByteBudget({ connection: 10, node: 40 })
    const granted: Array<string> = []
    const take = (name: string, bytes: number, client = "aa") => {
      const connection = new ConnectionBudget(client.repeat(32) as Pin)
      const reservation = { bytes, granted: () => void granted.push(name) }
      if (budget.take(connection, reservation)) reservation.granted()
      return () => budget.giveBack(connection, bytes)
    }
    const first = [1, 2, 3, 4, 5].map(() => take("first", 2))
    take("large", 4)
    first[0]!()
    take("small", 2)
    take("other client", 2, "bb")
    expect(granted.slice(5)).toEqual(["other client"])
    first[1]!()
    first[2]!()
    expect(granted.slice(6)).toEqual(["large", "small"])
  })

  it("makes a client wait once its connections together have used up its share, and still serves other clients", () => {
    const budget = new ByteBudget({ connection: 10, node: 80 })
    const [own, other] = ["aa".repeat(32) as Pin, "bb".repeat(32) as Pin]
    const connections = [own, own, own, other].map((client) => new ConnectionBudget(client))
    const granted: Array<number> = []
    const take = (at: number) => {
      const waiting = { bytes: 10, granted: () => void granted.push(at) }
      if (budget.take(connections[at]!, waiting)) waiting.granted()
    }
    for (const at of connections.keys()) take(at)
    expect(granted).toEqual([0, 1, 3])
    budget.giveBack(connections[0]!, 10)
    expect(granted).toEqual([0, 1, 3, 2])
  })

  it.each([false, true])(
    "never exceeds its limits, and eventually grants every request; allows overtaking: %s",
    (allowsOvertaking) => {
      const random = seededNumbers(7)
      const budget = new ByteBudget(limits, { allowsOvertaking })
      const connections = Array.from({ length: 5 }, () => new ConnectionBudget())
      const held: Array<{ connection: ConnectionBudget; bytes: number }> = []
      let asked = 0
      let granted = 0
      const giveBackOne = () => {
        const [taken] = held.splice(random.below(held.length), 1)
        budget.giveBack(taken!.connection, taken!.bytes)
      }
      for (let step = 0; step < 5_000; step++) {
        if (held.length > 0 && random.below(2) === 0) giveBackOne()
        const connection = connections[random.below(5)]!
        const bytes = 1 + random.below(10)
        const take = () => {
          granted += 1
          held.push({ connection, bytes })
        }
        asked += 1
        if (budget.take(connection, { bytes, granted: take })) take()
        expect(budget.bytesTaken).toBeLessThanOrEqual(limits.node)
        expect(connections.every((each) => each.bytes <= limits.connection)).toBe(true)
      }
      while (held.length > 0) giveBackOne()
      expect([granted, budget.bytesTaken]).toEqual([asked, 0])
    }
  )
})

describe.each(["connection", "client", "node"])(
  "with overtaking, at the limit of the %s,",
  (level) => {
    /** Each of the three limits is 16 when it is under test. */
    const open = () => {
      const budget = new ByteBudget(
        { connection: 16, node: level === "node" ? 16 : 64 },
        { allowsOvertaking: true }
      )
      const shared = new ConnectionBudget()
      const client = level === "client" ? ("aa".repeat(32) as Pin) : undefined
      return (bytes: number) => {
        const connection = level === "connection" ? shared : new ConnectionBudget(client)
        const read = {
          isGranted: false,
          giveBack: (part = bytes) => budget.giveBack(connection, part, read)
        }
        const granted = () => {
          read.isGranted = true
        }
        if (budget.take(connection, { bytes, holder: read, granted })) granted()
        return read
      }
    }

    it("ranges that wait for slow readers hold up no get, and are served in order", () => {
      const take = open()
      const slow = [4, 4, 3, 3].map(take)
      const ranges = [4, 4].map(take)
      const getMany = () => {
        for (let count = 0; count < 20; count++) {
          const get = take(2)
          expect(get.isGranted).toBe(true)
          get.giveBack(1)
          get.giveBack(1)
        }
      }
      getMany()
      expect(ranges.map(({ isGranted }) => isGranted)).toEqual([false, false])
      slow[0]!.giveBack()
      // The first range is now a slow reader too.
      getMany()
      expect(ranges.map(({ isGranted }) => isGranted)).toEqual([true, false])
    })

    it.each([0, 5, 12])(
      "a range gets its turn in an endless stream of gets, beside %i stuck bytes",
      (stuckBytes) => {
        for (let seed = 0; seed < 50; seed++) {
          const random = seededNumbers(seed)
          const take = open()
          take(stuckBytes)
          const gets = Array.from({ length: 40 }, () => take(1 + random.below(2)))
          const range = take(4)
          for (let step = 0; step < 500 && !range.isGranted; step++) {
            const granted = gets.filter(({ isGranted }) => isGranted)
            const ended = granted[random.below(granted.length)]!
            gets[gets.indexOf(ended)] = take(1 + random.below(2))
            ended.giveBack()
          }
          expect(range.isGranted, `seed ${seed}`).toBe(true)
        }
      }
    )

    it("a read gets its turn in a stream of smaller reads, while a larger read waits for slow readers", () => {
      const take = open()
      take(13)
      const gets = [1, 1, 1].map(take)
      const [range, middle] = [take(4), take(2)]
      for (let step = 0; step < 6; step++) {
        gets.push(take(1))
        if (gets[0]!.isGranted) gets.shift()!.giveBack()
      }
      expect([range.isGranted, middle.isGranted]).toEqual([false, true])
    })
  }
)
