/** SPEC §18: the commands and the web page pass on the audit's verdict. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { ConnectionLost } from "../../../../src/domain/server/api/Errors.ts"
import * as RpcClientSocket from "../../../../src/layers/client/RpcClientSocket.ts"
import * as UiEncryption from "../../../../src/layers/http/UiEncryption.ts"
import { Audit } from "../../../../src/services/encryption/Audit.ts"
import { answering } from "../../../support/Answering.ts"
import * as Process from "../../../support/ProcessSealog.ts"
import { servedNode, serving } from "../../../support/ServedNode.ts"

const resultOnPage = Effect.fnUntraced(function* (
  client: RpcClientSocket.Client,
  kind: UiEncryption.Kind = "encryption"
) {
  const runs: Array<UiEncryption.Run> = []
  yield* UiEncryption.run(client, kind, (run) => runs.push(run))
  return runs.at(-1)?.result
})

it.live.each([
  { isClean: true, remains: [], code: 0, sentence: /no plaintext/ },
  {
    isClean: false,
    remains: [{ path: "copy", kind: "unknown" }],
    code: 1,
    sentence: /not everything is proven|could not prove/
  }
] as const)(
  "`encryption enable`, `encryption audit` and the web page all report that isClean is $isClean",
  ({ code, isClean, remains, sentence }) =>
    Effect.gen(function* () {
      const { node } = yield* servedNode
      const own = Context.get(node, Audit)
      const audit = { ...own, read: Effect.map(own.read, (member) => ({ ...member, remains })) }
      const { address, endpoint } = yield* serving(Context.add(node, Audit, audit))
      const run = (...line: ReadonlyArray<string>) =>
        Process.sealog("encryption", ...line, "--endpoint", address)
      const text = expect.stringMatching(sentence)

      const enable = yield* run("enable", "--yes", "--json")
      expect(enable.code, enable.stderr).toBe(code)
      expect(JSON.parse(enable.stdout)).toMatchObject({ isClean, audit: { isClean } })
      expect(yield* run("audit")).toMatchObject({ code, stdout: text })
      const client = yield* RpcClientSocket.connect(endpoint)
      expect(yield* resultOnPage(client)).toMatchObject({ isClean, text })
    })
)

it.live("the web page does not report a clean store if the audit fails", () =>
  Effect.gen(function* () {
    const client = yield* RpcClientSocket.connect((yield* servedNode).endpoint)
    const result = yield* resultOnPage(answering({ ClusterAudit: Effect.die("no audit") }, client))
    expect(result).toMatchObject({ isClean: false, notes: expect.arrayContaining(["no audit"]) })
  })
)

it.live("the web page says where its own last audit found plaintext, and where it found none", () =>
  Effect.gen(function* () {
    const { address, endpoint } = yield* servedNode
    const client = yield* RpcClientSocket.connect(endpoint)
    const { nodeName } = yield* client.call("AdminStatus")
    const verdict = Effect.map(resultOnPage(client, "audit"), (result) => result?.text)
    // An empty store holds no plaintext, but its next write would be plaintext.
    expect(yield* verdict).toMatch(/^This page's last audit could not prove/)
    yield* Process.succeed("kv", "put", "k", "v", "--endpoint", address)
    expect(yield* verdict).toBe(`This page's last audit found plaintext on ${nodeName}.`)
    yield* resultOnPage(client)
    expect(yield* verdict).toBe(`This page's last audit found no plaintext on ${nodeName}.`)
  })
)

it.live.each(["audit", "encryption"] as const)(
  "the web page speaks of no write if a lost connection interrupts the audit of its %s",
  (kind) =>
    Effect.gen(function* () {
      const client = yield* RpcClientSocket.connect((yield* servedNode).endpoint)
      const clusterAudit = Effect.fail(new ConnectionLost({ endpoint: "n1:1", cause: "closed" }))
      const notes = (yield* resultOnPage(
        answering({ ClusterAudit: clusterAudit }, client),
        kind
      ))?.notes.join()
      expect(notes).toContain("the connection to n1:1 ended")
      expect(notes).not.toContain("write")
    })
)
