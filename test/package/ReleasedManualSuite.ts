/**
 * The first promise of CONTRIBUTING.md: a program that follows the manual of the last release keeps working.
 *
 * That release's pages and examples come from the git history. They compile against today's package, and the
 * complete programs of the pages run. `Package.test.ts` runs this suite, so that one build serves both.
 */
import { spawnSync } from "node:child_process"
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { previous } from "../../scripts/processes/ReleasedPrograms.ts"
import * as Consumer from "./Consumer.ts"
import * as ManualSuite from "./ManualSuite.ts"
import * as Tarball from "./Tarball.ts"

const { root, run } = Consumer

interface Break {
  /** The `name` of the page's program. */
  readonly name: string
  /** The user's step, as CHANGELOG.md words it. */
  readonly step: string
  /** What the compiler reports, or else the program as it exits with an error. */
  readonly error: RegExp
}

/** The programs that this release breaks on purpose. */
const breaks: ReadonlyArray<Break> = []

const isBroken = (name: string) => breaks.some((broken) => broken.name === name)

/** `built` is called after the hooks of the enclosing suite have run. */
export function releasedManualSuite(
  built: () => Tarball.Tarballs,
  today: ManualSuite.Manual
): void {
  const paths = ["README.md", "docs", "examples", "scripts/build/ClientReadme.md"]
  const archive = spawnSync("git", ["archive", previous, ...paths], {
    cwd: root,
    maxBuffer: 1 << 28
  })
  if (archive.status !== 0) {
    it("works with today's package", ({ skip }) => skip(`the git history lacks ${previous}`))
    return
  }
  const folder = mkdtempSync(join(tmpdir(), "sealog-released-manual-"))
  const project = join(folder, "project")
  mkdirSync(project)
  const tar = spawnSync("tar", ["-x", "-C", project], { input: archive.stdout })
  if (tar.status !== 0) throw new Error(`cannot unpack the manual of ${previous}: ${tar.stderr}`)
  const manual = ManualSuite.read(project)
  const others = otherProgramsOf(project, manual)
  let complaints: ReadonlyArray<string>

  beforeAll(async () => {
    await install(project, built())
    for (const { name, text } of others) writeFileSync(join(project, name), text)
    const files = [...ManualSuite.write(project, manual), ...others.map(({ name }) => name)]
    complaints = await compile(project, files)
  })

  afterAll(() => rmSync(folder, { recursive: true }))

  it("has programs and examples that compile against today's package", () => {
    expect(manual.printing.length).toBeGreaterThan(30)
    expect(complaints.filter((line) => !isBroken(line.split("(")[0]!))).toEqual([])
  })

  for (const { error, name, step } of breaks) {
    it(`has ${name}, which fails clearly, and whose step is in the changelog`, async () => {
      expect(readFileSync(join(root, "CHANGELOG.md"), "utf8")).toContain(step)
      const refusal = complaints.filter((line) => line.startsWith(`${name}(`)).join("\n")
      if (refusal !== "") return expect(refusal).toMatch(error)
      const { code, stderr } = await run(project, process.execPath, name)
      expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringMatching(error) })
    })
  }

  // The suites of today's manual run a program that has not changed, against the same package.
  const isChanged = ({ printed, text }: ManualSuite.Program) =>
    !today.printing.some((other) => other.text === text && `${other.printed}` === `${printed}`)
  const changed = manual.printing.filter((program) => isChanged(program) && !isBroken(program.name))
  ManualSuite.embedSuite(project, changed)
  ManualSuite.readmeSuite(project)
  ManualSuite.developSuite(project, manual)
  silentSuite(project)

  it("runs the README's cluster program, which confirms full encryption", async ({ signal }) => {
    const start = await ManualSuite.readmeClusterOf(project, manual, signal)
    expect(await start("n1", "n2", "n3")).toEqual(["true", "true", "true"])
  })
}

/** Runs the complete programs whose output no page shows. */
function silentSuite(project: string): void {
  const textOf = (name: string) => readFileSync(join(project, name), "utf8")
  const node = (...args: ReadonlyArray<string>) => run(project, process.execPath, ...args)

  it("runs the three members of docs/embed/members.md, which each write a key", async ({
    signal
  }) => {
    const text = textOf("docs-embed-members-1.ts")
    const start = await ManualSuite.clusterOf(project, text, /^(\w+) wrote revision \d+$/m, signal)
    expect(await start("n1", "n2", "n3")).toEqual(["n1", "n2", "n3"])
  })

  it("runs the programs that read a secret, and that restore a snapshot", async () => {
    const { address } = await ManualSuite.serve(project)
    const command = async (...args: ReadonlyArray<string>) => {
      const { code, stderr } = await node(
        ManualSuite.commandOf(project),
        ...args,
        "--endpoint",
        address
      )
      expect(code, stderr).toBe(0)
    }
    await command("kv", "put", "app/DB_PASSWORD", "secret")
    const reader = textOf("docs-operate-secrets-1.ts").replace("127.0.0.1:7070", address)
    writeFileSync(join(project, "reader.ts"), reader)
    expect(await node("reader.ts")).toEqual({ code: 0, stdout: "<redacted>\n", stderr: "" })

    await command("snapshot", "save", "--out", "monday.snapshot")
    const { code, stderr } = await node("docs-embed-members-2.ts")
    expect(code, stderr).toBe(0)
    expect(globSync("member-n1/*", { cwd: project })).not.toEqual([])
  })
}

/** Returns the blocks that import something, and that `manual` lacks. Other blocks describe JSON output. */
function otherProgramsOf(checkout: string, manual: ManualSuite.Manual) {
  const programs = ["docs/**/*.md", "scripts/build/ClientReadme.md"]
    .flatMap((glob) => ManualSuite.programsOf(checkout, glob))
    .filter(
      ({ name, text }) =>
        /^ *import /m.test(text) && !manual.embed.some((other) => other.name === name)
    )
  // A block that calls this function continues the block before it.
  return programs.map(({ name, text }, at) =>
    text.includes("onEveryLog(") && !text.includes("const onEveryLog")
      ? { name, text: programs[at - 1]!.text + text }
      : { name, text }
  )
}

/** Installs both packages, and makes the examples import them, as the build does. */
async function install(project: string, { client, sealog }: Tarball.Tarballs): Promise<void> {
  await Tarball.unpack(sealog, join(project, "node_modules/sealog"))
  await Tarball.unpack(client, join(project, "node_modules/sealog-client"))
  for (const name of [
    "effect",
    "@effect/platform-node",
    "@effect/sql-pg",
    "@types/node",
    "koffi",
    "lmdb"
  ]) {
    Tarball.link(project, name)
  }
  writeFileSync(join(project, "package.json"), JSON.stringify({ type: "module" }))
  for (const path of globSync(join(project, "examples/**/*.ts"))) {
    const text = readFileSync(path, "utf8")
      .replaceAll('"../../src/index.ts"', '"sealog"')
      .replaceAll(/"\.\.\/\.\.\/src\/(\w+)\.ts"/g, '"sealog/$1"')
    writeFileSync(path, text)
  }
}

/** Returns the compiler's complaints. Each begins with the name of its file. */
async function compile(project: string, files: ReadonlyArray<string>) {
  const compilerOptions = { ...Consumer.strict, ...Consumer.resolutions[0], skipLibCheck: true }
  const settings = { compilerOptions, files, include: ["examples"] }
  writeFileSync(join(project, "tsconfig.json"), JSON.stringify(settings))
  const { code, stderr, stdout } = await Consumer.tsc(project, "tsconfig.json")
  const complaints = stdout.match(/^\S.*(?:\n .*)*/gm) ?? []
  if (complaints.length === 0) expect({ code, stdout, stderr }).toEqual(Consumer.clean)
  return complaints
}
