/** The manual's `curl` commands send no token to a proxy that the shell's environment names. */
import { execFile } from "node:child_process"
import { once } from "node:events"
import { globSync, readFileSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { promisify } from "node:util"
import { expect, it, onTestFinished } from "vitest"

const root = join(import.meta.dirname, "../../..")
const read = (path: string): string => readFileSync(join(root, path), "utf8")

/** Starts a server that answers every request with its name. */
async function serverNamed(name: string): Promise<string> {
  const server = createServer((_, response) => response.end(name)).listen(0, "127.0.0.1")
  onTestFinished(() => void server.close())
  await once(server, "listening")
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

it("every page whose curl sends a token first exempts the gateway from the shell's proxy", async () => {
  const pages = globSync(["README.md", "{docs,examples,deploy}/**/*.md"], {
    cwd: root,
    exclude: (name) => name.endsWith("node_modules")
  })
  const withToken = pages.filter((path) => /curl .*bearer/i.test(read(path)))
  expect(withToken).toContain("docs/operate/http.md")
  const [gateway, proxy] = await Promise.all([serverNamed("gateway"), serverNamed("proxy")])
  for (const page of withToken.map(read)) {
    const [setup] = /^ *URL=.*?(?=```)/ms.exec(page)!
    const [command] = /curl .*bearer.*/i.exec(page)!
    const script = `${setup.replace("127.0.0.1:7080", gateway)}${command}; echo " $no_proxy"`
    for (const name of ["no_proxy", "NO_PROXY"]) {
      const env = { PATH: process.env.PATH, TOKEN: "t", http_proxy: proxy, [name]: "own.example" }
      const { stdout } = await promisify(execFile)("sh", ["-c", script], { env })
      expect(stdout).toMatch(/^gateway .*own\.example\n$/)
    }
  }
})
