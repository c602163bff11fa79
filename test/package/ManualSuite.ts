/**
 * Runs the programs of a manual, as they are printed, in a project that has the package.
 *
 * `Package.test.ts` runs these suites for today's manual, and `ReleasedManualSuite.ts` for an earlier one.
 */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { globSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import * as DiskScan from "../../scripts/processes/DiskScan.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import * as LoadWarnings from "../support/LoadWarnings.ts"
import { run } from "./Consumer.ts"

/** A TypeScript block of a page. */
export interface Program {
  /** A file name that shows the page and the block: `docs-embed-values-2.ts`. */
  readonly name: string
  readonly text: string
  readonly isIndented: boolean
  /** The lines that the page says it prints. */
  readonly printed: ReadonlyArray<string>
}

export interface Manual {
  readonly readme: Readonly<Record<"readme.ts" | "readme-member.ts" | "readme-open.ts", string>>
  /** The text of docs/embed/develop.md. */
  readonly develop: string
  /** The programs of docs/embed, outside of lists. */
  readonly embed: ReadonlyArray<Program>
  /** The programs of `embed` whose output is documented. */
  readonly printing: ReadonlyArray<Program>
}

/** Returns the blocks of the pages that match `glob` in a checkout. */
export const programsOf = (checkout: string, glob: string): ReadonlyArray<Program> =>
  globSync(glob, { cwd: checkout })
    .toSorted()
    .flatMap((page) =>
      Array.from(
        readFileSync(join(checkout, page), "utf8").matchAll(
          /^( *)```ts\n(.*?)^ *```$(?:\n\n```text\n(.*?)\n```$)?/gms
        ),
        ([, indent, text, printed], at) => ({
          name: `${page.slice(0, -".md".length).replaceAll("/", "-")}-${at + 1}.ts`,
          text: text!,
          isIndented: indent !== "",
          printed: printed?.split("\n") ?? []
        })
      )
    )

export function read(checkout: string): Manual {
  const [first, memberLines, open] = programsOf(checkout, "README.md").map(({ text }) => text)
  const embed = programsOf(checkout, "docs/embed/*.md").filter(({ isIndented }) => !isIndented)
  return {
    readme: {
      "readme.ts": first!,
      // With the two changes that the README describes.
      "readme-member.ts": first!
        .replace("Kv, ", "Kv, Member, ")
        .replace(/(.*\n){3}$/, () => memberLines!),
      "readme-open.ts": open!
    },
    develop: readFileSync(join(checkout, "docs/embed/develop.md"), "utf8"),
    embed,
    printing: embed.filter(({ printed }) => printed.length > 0)
  }
}

/** Writes the programs into a project, and returns the names of their files. */
export function write(project: string, { embed, readme }: Manual): ReadonlyArray<string> {
  const files = { ...readme, ...Object.fromEntries(embed.map(({ name, text }) => [name, text])) }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text)
  return Object.keys(files)
}

/** A program without a node inside asks one that is served. */
export const isClient = ({ text }: Program): boolean => text.includes("SEALOG_ENDPOINT")

export const commandOf = (project: string) => join(project, "node_modules/sealog/dist/main.js")

/** The recipes keep their KEKs in the home directory, outside the project. */
const newFolderBeside = (project: string) => mkdtempSync(join(dirname(project), "folder-"))

/** Serves a new node until the current test ends. */
export async function serve(project: string, ...more: ReadonlyArray<string>) {
  const data = join(newFolderBeside(project), "data")
  const flags = ["--data-dir", data, "--name", "n1", "--listen", "127.0.0.1:0", ...more]
  const args = [commandOf(project), "serve", ...flags, "--log-level", "none"]
  const served = spawn(process.execPath, args)
  onTestFinished(async () => {
    const ended = once(served, "exit")
    if (served.kill()) await ended
  })
  const [line] = await once(served.stdout, "data")
  return { address: JSON.parse(line).listen as string, socket: join(data, "SOCKET") }
}

/**
 * Prepares a program whose members listen on the ports 7271 to 7273. The returned function starts members.
 * It returns what the group of `line` matches in each member's output, or all its output if it exits.
 */
export async function clusterOf(project: string, text: string, line: RegExp, signal: AbortSignal) {
  const cwd = mkdtempSync(join(project, "members-"))
  const ports = await Effect.runPromise(keptPorts(3))
  const env = { ...process.env, HOME: newFolderBeside(project) }
  writeFileSync(join(env.HOME, "app.kek"), Buffer.alloc(32, 1), { mode: 0o600 })
  writeFileSync(
    join(cwd, "main.ts"),
    text.replace(/:727(\d)/g, (_, digit) => `:${ports[digit - 1]}`)
  )
  return async (...names: ReadonlyArray<string>) => {
    const members = names.map((name) =>
      spawn(process.execPath, ["main.ts", name], { cwd, env, signal })
    )
    const exits = members.map((member) => once(member, "close"))
    const verdicts = members.map(
      (member) =>
        new Promise<string>((resolve) => {
          let output = ""
          const read = (chunk: Buffer) => {
            output += chunk
            const match = line.exec(output)
            if (match !== null) resolve(match[1]!)
          }
          member.stdout.on("data", read)
          member.stderr.on("data", read)
          member.on("close", () => resolve(output))
        })
    )
    const results = await Promise.all(verdicts)
    for (const member of members) member.kill("SIGKILL")
    await Promise.all(exits)
    return results
  }
}

/** Prepares the README's cluster program. Each member returns what it prints after `clean:`. */
export const readmeClusterOf = (project: string, { readme }: Manual, signal: AbortSignal) =>
  clusterOf(
    project,
    readme["readme-member.ts"],
    /^hello: encrypted above index \d+, clean: (\w+)\n/m,
    signal
  )

/** Runs the README's programs with a single node. */
export function readmeSuite(project: string): void {
  it("runs the first program of the README, which encrypts a node and finds no plaintext left", async () => {
    // The examples leave files in the project's `data`, which the audit would report.
    const cwd = newFolderBeside(project)
    const HOME = newFolderBeside(project)
    await run(
      project,
      process.execPath,
      commandOf(project),
      "kek",
      "generate",
      "--out",
      join(HOME, "app.kek")
    )
    const runReadme = () =>
      ProgramRun.run(process.execPath, [join(project, "readme.ts")], {
        cwd,
        variables: { ...ProgramRun.keepsCompiled, HOME }
      })
    const first = await runReadme()
    expect(first.code, first.stderr).toBe(0)
    expect(LoadWarnings.without(first.stdout + first.stderr)).toMatch(
      /^hello: encrypted above index \d+, clean: true\n$/
    )
    expect(LoadWarnings.without((await runReadme()).stdout)).toBe(
      LoadWarnings.without(first.stdout)
    )
  })

  it("runs the README's program without Effect, which leaves no plaintext", async () => {
    const cwd = newFolderBeside(project)
    const HOME = newFolderBeside(project)
    writeFileSync(join(HOME, "app.kek"), Buffer.alloc(32, 1), { mode: 0o600 })
    const program = [join(project, "readme-open.ts")]
    const variables = { ...ProgramRun.keepsCompiled, HOME }
    const { code, stderr, stdout } = await ProgramRun.run(process.execPath, program, {
      cwd,
      variables
    })
    expect({ code, stdout }, stderr).toEqual({ code: 0, stdout: "secret\n" })
    expect(await DiskScan.scan(join(cwd, "data-app"), ["token/ada"])).toEqual([
      { inLog: false, inState: false }
    ])
  })
}

/** Runs the recipes of docs/embed/develop.md. */
export function developSuite(project: string, { develop }: Manual): void {
  it("runs the recipes of docs/embed/develop.md, which reload a node, seed it and list its keys", async () => {
    const cwd = mkdtempSync(join(project, "develop-"))
    const [list, seed, reload] = Array.from(
      develop.matchAll(/^```(?:js|sh)\n(.*?)^```$/gms),
      ([, text]) => text!
    )
    const commandLine = [commandOf(project), ...list!.trim().split(" ").slice(1)]
    writeFileSync(join(cwd, "seed.js"), seed!)
    writeFileSync(
      join(cwd, "main.js"),
      `import { execFile } from "node:child_process"
      import { promisify } from "node:util"
      import { Layer, ManagedRuntime } from "effect"
      import { KekProviderNone, Kv, Member, NodeName, Sealog } from "sealog"
      for (const kind of [Sealog, Member]) {
        const node = kind.layerKv({ directory: "data", nodeName: NodeName.make("n1") })
        const layer = Layer.provide(node, KekProviderNone.layer)
        ${reload}
        await runtime.runPromise(Kv.put("user/bob", "Bob"))
      }
      for (const line of [["seed.js"], ${JSON.stringify(commandLine)}])
        console.log((await promisify(execFile)(process.execPath, line)).stdout)
      await runtime.dispose()`
    )
    const { stderr, stdout } = await run(cwd, process.execPath, "main.js")
    expect(stdout, stderr).toMatch(/user\/ada\s+Ada\s+user\/bob\s+Bob/)
  })
}

/** Runs programs of docs/embed, and compares their output with the page. */
export function embedSuite(project: string, programs: ReadonlyArray<Program>): void {
  for (const { name, printed } of programs.filter((program) => !isClient(program))) {
    it(`runs ${name}, which prints the documented output`, async () => {
      const variables = { ...ProgramRun.keepsCompiled, HOME: newFolderBeside(project) }
      const options = { cwd: project, variables }
      const { code, stderr, stdout } = await ProgramRun.run(process.execPath, [name], options)
      expect(globSync("*.kek*", { cwd: project })).toEqual([])
      const lines = [...stdout.split("\n"), `exit code ${code}`]
      const expected = printed.some((line) => line.startsWith("exit code"))
        ? printed
        : [...printed, "exit code 0"]
      expect(lines, stderr).toEqual(expect.arrayContaining([...expected]))
    })
  }

  for (const { name, printed, text } of programs.filter(isClient)) {
    it(`runs a node for ${name}, which prints the documented output`, async () => {
      // A grant needs data keys, and closes the port to its caller.
      const isGranting = text.includes("grantAccess")
      const kekFile = join(newFolderBeside(project), "node.kek")
      writeFileSync(kekFile, Buffer.alloc(32, 1), { mode: 0o600 })
      const flags = ["--kek-file", kekFile, ...(isGranting ? [] : ["--begin-in-plaintext"])]
      const { address, socket } = await serve(project, ...flags)
      const variables = { SEALOG_ENDPOINT: isGranting ? socket : address }
      const { stdout } = await ProgramRun.run(process.execPath, [name], { cwd: project, variables })
      expect(stdout).toBe(`${printed.join("\n")}\n`)
    })
  }
}

/** Runs the recipes of docs/embed/open.md. */
export function openSuite(project: string, page: string): void {
  it("runs the recipes of docs/embed/open.md, which survive a reload and a build, and restore a backup", async () => {
    const cwd = mkdtempSync(join(project, "open-"))
    const HOME = newFolderBeside(project)
    const [module, save, restore] = Array.from(
      page.matchAll(/^```(?:js|sh)\n(.*?)^```$/gms),
      ([, text]) => text!
    )
    const restoreLine = restore!.replace("~", HOME).trim().split(" ").slice(1)
    writeFileSync(join(cwd, "store.js"), module!)
    writeFileSync(
      join(cwd, "main.js"),
      `import { execFileSync } from "node:child_process"
      import { existsSync, renameSync } from "node:fs"
      import { open } from "sealog"
      const sealog = (...line) => execFileSync(process.execPath, [${JSON.stringify(commandOf(project))}, ...line])
      const kekFile = process.env.HOME + "/app.kek"
      const [first, reloaded] = [await import("./store.js?1"), await import("./store.js?2")]
      console.log("opened by the import:", existsSync("data"))
      console.log(await first.getStore().catch(({ name }) => name))
      sealog("kek", "generate", "--out", kekFile)
      await (await first.getStore()).put("token", "kept")
      const store = await reloaded.getStore()
      ${save}
      await store.close()
      renameSync("data", "aside")
      sealog(...${JSON.stringify(restoreLine)})
      const restored = await open({ directory: "data", kekFile })
      console.log(await restored.getText("token"))
      await restored.close()`
    )
    const variables = { ...ProgramRun.keepsCompiled, HOME }
    const { stderr, stdout } = await ProgramRun.run(process.execPath, ["main.js"], {
      cwd,
      variables
    })
    expect(stdout, stderr).toBe("opened by the import: false\nKekUnavailable\nkept\n")
  })
}
