/** Tests one direction of the proxy, without sockets and with time passed in as a number. */
import { describe, expect, it } from "vitest"
import { seededNumbers } from "../support/SeededNumbers.ts"
import { Flow, type Step, type Traffic } from "./Flow.ts"
import { delay, drop, hold, pass, slow } from "./Link.ts"

const send = (text: string) => ({ _tag: "Send", bytes: Buffer.from(text) }) as const
const end = { _tag: "Close", how: "end" } as const
const reset = { _tag: "Close", how: "reset" } as const
const at = (now: number, jitter = 0) => ({ now, jitter })

/** Drains the flow at time `now`. Returns its steps as text, including a final wait if there is one. */
const drain = (flow: Flow, traffic: Traffic, now: number) => {
  const steps: Array<string> = []
  for (;;) {
    const step: Step = flow.next(traffic, now)
    if (step._tag === "Idle" || step._tag === "Wait") {
      return step._tag === "Idle" ? steps : [...steps, `wait ${step.millis}`]
    }
    if (step._tag === "Send") steps.push(Buffer.from(step.bytes).toString())
    else steps.push(step._tag === "Open" ? "open" : step.how)
  }
}

describe("one direction of a connection through the fault-injecting proxy", () => {
  it("delivers the connect, the data and the end of the stream once and in order if there is no fault", () => {
    const flow = new Flow()
    flow.push({ _tag: "Open" }, at(0))
    flow.push(send("ab"), at(0))
    flow.push(send("c"), at(1))
    flow.push(end, at(1))
    expect(flow.bytes).toBe(3)
    expect(drain(flow, pass, 1)).toEqual(["open", "ab", "c", "end"])
    expect(flow.bytes).toBe(0)
    expect(drain(flow, pass, 2)).toEqual([])
  })

  it("delivers a reset after the end of the stream, but nothing after a reset", () => {
    const flow = new Flow()
    for (const content of [end, reset, send("a")]) flow.push(content, at(0))
    expect(drain(flow, pass, 0)).toEqual(["end", "reset"])
    flow.push(send("b"), at(0))
    expect(drain(flow, pass, 0)).toEqual([])
  })

  it("buffers data and the end of the stream while traffic is paused, and delivers them afterwards", () => {
    const flow = new Flow()
    flow.push(send("a"), at(0))
    flow.push(end, at(0))
    expect(drain(flow, hold, 1_000)).toEqual([])
    expect(flow.bytes).toBe(1)
    expect(drain(flow, pass, 1_000)).toEqual(["a", "end"])
  })

  it.each([end, reset, { _tag: "Open" } as const])(
    "buffers the connection event $_tag while traffic is paused, and delivers it afterwards",
    (content) => {
      const flow = new Flow()
      flow.push(content, at(0))
      expect(drain(flow, hold, 1_000)).toEqual([])
      expect(drain(flow, pass, 1_000)).toHaveLength(1)
    }
  )

  it("resets its connection after it has dropped data, instead of delivering later data", () => {
    const flow = new Flow()
    flow.push(send("a"), at(0))
    expect(drain(flow, drop, 0)).toEqual([])
    expect(flow.bytes).toBe(0)
    expect(drain(flow, hold, 0)).toEqual([])
    flow.push(send("b"), at(0))
    expect(drain(flow, pass, 0)).toEqual(["reset"])
    expect(drain(flow, pass, 0)).toEqual([])
  })

  it.each([
    ["the end of the stream", end],
    ["the connect", { _tag: "Open" } as const]
  ])(
    "resets the connection once traffic passes again, if the proxy dropped %s",
    (_name, content) => {
      const flow = new Flow()
      flow.push(content, at(0))
      expect(drain(flow, drop, 0)).toEqual([])
      expect(drain(flow, pass, 0)).toEqual(["reset"])
    }
  )

  it("keeps working after a fault that drops traffic, if nothing was sent during the fault", () => {
    const flow = new Flow()
    expect(drain(flow, drop, 0)).toEqual([])
    flow.push(send("a"), at(0))
    expect(drain(flow, pass, 0)).toEqual(["a"])
  })

  it("delays each chunk from its arrival, and keeps the order despite jitter", () => {
    const flow = new Flow()
    flow.push(send("a"), at(100, 0.5))
    flow.push(send("b"), at(110, 0))
    const traffic = delay(50, 40)
    expect(drain(flow, traffic, 100)).toEqual(["wait 70"])
    expect(drain(flow, traffic, 165)).toEqual(["wait 5"])
    expect(drain(flow, traffic, 170)).toEqual(["a", "b"])
  })

  it("delivers delayed data at once when the delay is removed", () => {
    const flow = new Flow()
    flow.push(send("a"), at(0))
    expect(drain(flow, delay(1_000), 0)).toEqual(["wait 1000"])
    expect(drain(flow, pass, 1)).toEqual(["a"])
  })

  it("throttles its data to the configured rate", () => {
    const flow = new Flow()
    flow.push(send("x".repeat(250)), at(0))
    const traffic = slow(5_000)
    let now = 0
    let bytes = 0
    for (let step = flow.next(traffic, now); step._tag !== "Idle"; step = flow.next(traffic, now)) {
      if (step._tag === "Wait") now += step.millis
      if (step._tag === "Send") bytes += step.bytes.length
    }
    expect(bytes).toBe(250)
    // 100 bytes cost 20 ms, and the last portion leaves when those before it have had their time.
    expect(now).toBeCloseTo(40)
  })

  it("still delivers data when it is throttled to one byte a second", () => {
    const flow = new Flow()
    flow.push(send("ab"), at(0))
    expect(drain(flow, slow(1), 0)).toEqual(["a", "wait 1000"])
    expect(drain(flow, slow(1), 1_000)).toEqual(["b"])
  })

  it("delivers every byte in order while pauses, delays and throttling alternate at random", () => {
    for (let seed = 1; seed <= 200; seed++) {
      const numbers = seededNumbers(seed)
      const flow = new Flow()
      const traffics = [pass, hold, delay(5, 20), slow(500)]
      let traffic: Traffic = pass
      let sent = ""
      let arrived = ""
      for (let now = 0; now < 200; now++) {
        if (numbers.below(10) === 0) traffic = traffics[numbers.below(traffics.length)]!
        if (numbers.below(3) === 0) {
          const text = `${now},`
          sent += text
          flow.push(send(text), at(now, numbers.next()))
        }
        arrived += drain(flow, traffic, now)
          .filter((step) => !step.startsWith("wait"))
          .join("")
        expect(sent.startsWith(arrived), `seed ${seed}`).toBe(true)
        expect(flow.bytes, `seed ${seed}`).toBe(sent.length - arrived.length)
      }
      arrived += drain(flow, pass, 200).join("")
      expect(arrived, `seed ${seed}`).toBe(sent)
    }
  })
})
