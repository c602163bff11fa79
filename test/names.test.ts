/** The flags, settings, variables, metrics, alerts and files that the pages for users name must exist. */
import { globSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import * as Flags from "../src/layers/command/Flags.ts"
import * as Statements from "../src/layers/replication/postgres/Statements.ts"
import { commandsAt } from "./support/GeneratedReference.ts"

const root = join(import.meta.dirname, "..")
const find = (...patterns: ReadonlyArray<string>): ReadonlyArray<string> =>
  globSync([...patterns], { cwd: root })
const read = (path: string): string => readFileSync(join(root, path), "utf8")
const matches = (text: string, pattern: RegExp): ReadonlyArray<string> => text.match(pattern) ?? []

/** A comment can name something that no longer exists. */
const codeOf = (...patterns: ReadonlyArray<string>): string =>
  find(...patterns)
    .map((path) => read(path).replace(/^ *(\/\/|\/?\*).*$/gm, ""))
    .join("\n")

const flagPattern = /(?<![\w-])--[a-z][a-z\d]*(-[a-z\d]+)*(?![\w-])/g
const builtInFlags = ["--help", "--version", "--completions", "--log-level"]
const commands = commandsAt([]).map(({ flags, path, subcommands }) => ({
  name: path.slice(1).join(" "),
  flags: [
    ...builtInFlags,
    ...flags.flatMap(({ name, negation = name }) => [`--${name}`, `--${negation}`])
  ],
  isGroup: subcommands.length > 0
}))

/** The flags of other programs, for each page that uses them. */
const foreignFlags: Readonly<Record<string, string>> = {
  "README.md": "--reset",
  "docs/embed/develop.md": "--watch",
  "docs/embed/postgresql.md": "--statistics",
  "docs/embed/procedures.md": "--reset",
  "docs/embed/start.md": "--global --location",
  "docs/operate/data.md": "--from-key",
  "docs/operate/http.md": "--oauth2-bearer",
  "docs/operate/kek.md": `--ciphertext-blob --ciphertext-file --key --key-id --keyring --location --output
    --plaintext --plaintext-file --query`,
  "docs/operate/kubernetes.md": `--current --dry-run --for --force --from-file --namespace --patch-file --previous
    --replicas --timeout --wait`,
  "docs/operate/kubernetes-database.md": `--core --custom --delete-emptydir-data --exclude --for --from-file
    --image --no-owner --profile --replicas --single-transaction --tail --timeout`,
  "docs/operate/monitor.md": "--collector",
  "docs/operate/postgresql.md": "--statistics",
  "docs/operate/systemd.md": "--collector --now --reference",
  "docs/operate/troubleshooting.md": "--experimental-vm-modules --previous",
  "docs/reference/library.md": `--dir --external --max-semi-space-size --platform ${codeOf("src/**/GcTuning.ts")}`,
  "docs/reference/npm-start.md": "--port --reset --verbose",
  "docs/reference/run.md": "--init",
  // A benchmark declares a flag by its name in quotes, or as a field.
  "docs/reference/performance.md": matches(
    codeOf("bench/**/*.ts"),
    /(?<="(--)?)[a-z][a-z-]*(?=")|\b[a-z]+(?=:)/g
  )
    .map((name) => `--${name}`)
    .join(" ")
}

/** Each kind of name has a pattern, and the names that exist. */
const kinds: ReadonlyArray<readonly [RegExp, ReadonlyArray<string>]> = [
  // Settings, and the options and fields that are named like them.
  [
    /\b[a-z]\w*(Millis|Max|Min|Bytes|Ticks|Entries|Halt)\b/g,
    matches(codeOf("src/**/*.ts"), /\b[a-z]+[A-Z]\w*/g)
  ],
  [/\bSEALOG(_[A-Z\d]+)+\b/g, [...Flags.variables, "SEALOG_CONFIG", "SEALOG_FENCING"]],
  // `Documented.test.ts` generates these rows from a running node. Tables are named like metrics.
  [
    /\b(sealog|process|nodejs)_\w+/g,
    [
      ...matches(
        read("docs/reference/metrics.md"),
        /(?<=^\| `)\w+(?=\S* \| (counter|gauge|histogram) )/gm
      ),
      ...matches(Statements.make("sealog").create.join(), /\bsealog_\w+/g)
    ]
  ],
  [/\bSealog[A-Z]\w+/g, matches(codeOf("deploy/alerts.yaml", "src/*.ts"), /\bSealog\w+/g)],
  // The image is built in a checkout. Every other file must be in the package.
  [
    /\bdeploy\/[\w-]+\.\w+/g,
    find(...JSON.parse(read("package.json")).files.filter((path: string) => /^deploy/.test(path)))
  ]
]

/** Returns the flags that follow a command which does not have them. */
const misplacedFlags = (text: string): ReadonlyArray<string> =>
  matches(text.replaceAll("\\\n", ""), /(?<=\bsealog (-- )?|`)[a-z][^`|\n]*/g).flatMap((line) => {
    const words = line.replace(/^sealog /, "").split(" -- ")[0]!
    const command = commands.find(({ isGroup, name }) => !isGroup && words.startsWith(`${name} `))
    return command
      ? matches(words, flagPattern).filter((flag) => !command.flags.includes(flag))
      : []
  })

function unknownNames(text: string, otherFlags = ""): ReadonlyArray<string> {
  const flags = [...commands.flatMap(({ flags }) => flags), ...matches(otherFlags, flagPattern)]
  const unknown = [[flagPattern, flags] as const, ...kinds].flatMap(([pattern, known]) =>
    matches(text, pattern).filter((name) => !known.includes(name))
  )
  return [...new Set([...unknown, ...misplacedFlags(text)])]
}

describe("the flags, settings, metrics and files that the manual names", () => {
  it("all exist in Sealog", () => {
    const pages = find("{README,SECURITY}.md", "docs/*.md", "docs/{operate,embed,reference}/*.md")
    expect(pages).toContain("docs/reference/kv.md")
    const findings = pages.flatMap((path) =>
      unknownNames(read(path), foreignFlags[path]).map((name) => `${path}: ${name}`)
    )
    expect(findings).toEqual([])
  })

  it.each([
    ["Pass `--free-bytes-min`.", "--store-bytes-max"],
    ["$ sealog kv get a \\\n --yes", "sealog kv get a --stale --json"],
    ["Run `member add --check`.", "Run `member add --learner`."],
    ["freeBytesMax", "freeBytesMin"],
    ["SEALOG_REBUILD_STATE", "SEALOG_PEER_LISTEN"],
    ["sealog_disk_bytes", "sealog_state_damaged"],
    ["SealogDiskFull", "SealogNobodyLeads"],
    ["deploy/rules.yaml", "deploy/alerts.yaml"]
  ])(
    "are checked by a scan that reports the invalid %j and accepts the valid %j",
    (wrong, right) => {
      expect(unknownNames(wrong)).toHaveLength(1)
      expect(unknownNames(right)).toEqual([])
    }
  )
})
