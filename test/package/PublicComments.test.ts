/** Everything that a user can import has a JSDoc, so that editors and the API reference explain it. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { beforeAll, describe, expect, it } from "vitest"
import { defaults } from "../../src/layers/node/NodeConfigLive.ts"
import * as PublicComments from "./PublicComments.ts"

type Declarations = ReadonlyArray<PublicComments.Declaration>

const undocumented = (declarations: Declarations) =>
  declarations.filter(({ comment }) => comment === "").map(({ name }) => name)

/** Each omission names a file, a declaration in it, and the start of the line that loses its comment. */
const omissions = [
  ["src/cluster.ts", "SealogPersistedQueue", "export * as SealogPersistedQueue"],
  ["src/services/store/KvStore.ts", "KvStore", "export class KvStore"],
  ["src/services/store/Leases.ts", "Leases.revoke", "readonly revoke:"],
  ["src/services/store/Watch.ts", "KeepOptions.bytes", "readonly bytes?:"],
  ["src/services/store/Replica.ts", "Replica.stale", "readonly stale?:"],
  ["src/layers/library/values/Kv.ts", "getText", "export const getText"],
  ["src/layers/library/values/KvParts.ts", "KvSpan.between", "between:"],
  ["src/layers/node/MemoryCluster.ts", "MemoryCluster.heal", "heal()"],
  ["src/domain/server/api/AdminApi.ts", "NodeStatus.bootCount", "bootCount:"],
  ["src/domain/store/watch/Change.ts", "Change", "export type Change ="]
] as const

function withoutComment(path: string, line: string): string {
  const text = readFileSync(join(import.meta.dirname, "..", "..", path), "utf8")
  const end = text.indexOf(line)
  return text.slice(0, text.lastIndexOf("/**", end)) + text.slice(end)
}

/** Formats a default as the comments do: `10,000`, `64 MiB`, or each field of an object. */
function textOf(setting: string, value: number | object): string {
  if (typeof value === "object") {
    return Object.entries(value)
      .map(([field, part]) => `\`${field}\` ${textOf(setting, part)}`)
      .join(", ")
  }
  if (!setting.includes("Bytes")) return value.toLocaleString("en")
  return value < 2 ** 20 ? `${value / 2 ** 10} KiB` : `${textOf("", value / 2 ** 20)} MiB`
}

describe("the public API", () => {
  let declarations: Declarations
  beforeAll(() => {
    declarations = PublicComments.read()
  })

  it("has a JSDoc on every namespace, export and member", () => {
    expect(undocumented(declarations)).toEqual([])
  })

  it("fails the JSDoc check wherever a comment is removed", () => {
    const files = omissions.map(([path, , line]) => [path, withoutComment(path, line)])
    const planted = undocumented(PublicComments.read(Object.fromEntries(files)))
    const added = planted.filter((name) => !undocumented(declarations).includes(name))
    expect(added.toSorted()).toEqual(omissions.map(([path, name]) => `${path}: ${name}`).toSorted())
  })

  it("states the actual default of every node setting in the setting's JSDoc", () => {
    for (const [setting, value] of Object.entries(defaults)) {
      const declaration = declarations.find(({ name }) => name.endsWith(` NodeSettings.${setting}`))
      expect(declaration?.comment, setting).toContain(`Default: ${textOf(setting, value)}.`)
    }
  })
})
