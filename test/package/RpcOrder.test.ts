/** The build gives the operations of an RPC group one order, whichever order the compiler has written. */
import { describe, expect, it } from "vitest"
import * as RpcOrder from "../../scripts/build/RpcOrder.ts"

const groupOf = (...members: ReadonlyArray<string>) =>
  `type Before = Z | Y\nconst Api: import("effect/rpc/RpcGroup").RpcGroup<${members.join(" | ")}> | X;\n`

describe("sorting the RPC operations in the type declarations", () => {
  const get = 'Rpc<"Get", Struct<{\n    /** a > b */\n    key: Z | Y;\n}>, () => ">">'
  const put = 'Rpc<"Put", Z | Y>'

  it("sorts the union inside each RpcGroup type, and changes no other union", () => {
    expect(RpcOrder.sort(groupOf(put, get))).toBe(groupOf(get, put))
    expect(RpcOrder.sort(groupOf(get, put) + groupOf(put, get))).toBe(groupOf(get, put).repeat(2))
  })

  it("throws on an RpcGroup type without a closing bracket", () => {
    expect(() => RpcOrder.sort(groupOf("Rpc<"))).toThrow("without a closing bracket")
  })
})
