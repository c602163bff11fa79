import { describe, expect, it } from "vitest"
import * as Endpoint from "../../src/domain/Endpoint.ts"

describe("Endpoint", () => {
  it.each([
    ["127.0.0.1:7000", { host: "127.0.0.1", port: 7000 }],
    ["localhost:0", { host: "localhost", port: 0 }],
    ["[::1]:65535", { host: "::1", port: 65535 }]
  ])("parses %s into a host and a port, and formats them as the same text", (text, endpoint) => {
    expect(Endpoint.parse(text)).toEqual(endpoint)
    expect(Endpoint.format(endpoint)).toBe(text)
  })

  it.each(["", "7000", ":7000", "host:", "host:65536", "host:-1", "::1:7000", "a b:1", "host:1x"])(
    "refuses to parse text that is not a valid host:port: %j",
    (text) => {
      expect(Endpoint.parse(text)).toBeUndefined()
    }
  )

  it.each([
    "$(id):1",
    "`id`:1",
    "a;b:1",
    "a'b:1",
    "a\u001bc:1",
    "-x:1",
    "\u00e9@evil:1",
    `[${"1:".repeat(124)}]:65535`,
    `${"a".repeat(250)}:1`
  ])(
    "refuses to parse an address with an invalid host name, unless an earlier release stored it: %j",
    (text) => {
      expect(Endpoint.parse(text)).toBeUndefined()
      expect(Endpoint.parseStored(text), "a row of an earlier release opens").toBeDefined()
    }
  )

  it("converts an international host name to Punycode", () => {
    expect(Endpoint.parse("b\u00fccher.example:1")?.host).toBe("xn--bcher-kva.example")
  })

  it.each(["127.0.0.1", "127.1.2.3", "127.255.255.255", "::1", "localhost"])(
    "counts the host %s as a loopback address",
    (host) => {
      expect(Endpoint.isLoopback({ host, port: 1 })).toBe(true)
    }
  )

  it.each(["0.0.0.0", "::", "10.0.0.1", "127.0.0.256", "127.0.0.1.example.org", "example.org"])(
    "does not count the host %s as a loopback address",
    (host) => {
      expect(Endpoint.isLoopback({ host, port: 1 })).toBe(false)
    }
  )

  it("binds localhost as 127.0.0.1, whatever the machine resolves it to", () => {
    expect(Endpoint.toBind({ host: "localhost", port: 1 })).toEqual({ host: "127.0.0.1", port: 1 })
    expect(Endpoint.toBind({ host: "::1", port: 1 })).toEqual({ host: "::1", port: 1 })
  })
})
