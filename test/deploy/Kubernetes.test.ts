/**
 * `deploy/kubernetes.yaml` passes the Kubernetes schemas, and its resources refer to each other correctly.
 * Nodes started with its settings, on hosts named like its pods, behave as the manual describes.
 */
import { globSync, readFileSync, rmSync, statSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, expect, it, type TestContext } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import { version } from "../../src/domain/Version.ts"
import * as Hosts from "../machines/Hosts.ts"
import * as Manual from "../support/Manual.ts"
import { sealog } from "../support/ProcessSealog.ts"
import * as KubernetesSchemas from "./KubernetesSchemas.ts"
import * as Manifest from "./Manifest.ts"
import * as Pods from "./Pods.ts"

const manual = Manual.page("operate/kubernetes")

/** Asserts that the command succeeds, and shows its stderr if it does not. */
const done = <E, R>(command: Effect.Effect<NodeProcess.Ended, E, R>) =>
  Effect.map(command, ({ code, stderr, stdout }) => {
    assert.strictEqual(code, 0, stderr)
    return stdout.trim()
  })

/** Creates a file with `sealog kek generate` or `sealog secret generate`. */
const generated = Effect.fnUntraced(function* (directory: string, what: "kek" | "secret") {
  const path = join(directory, what)
  yield* done(sealog(what, "generate", "--out", path))
  return { [what]: readFileSync(path) }
})

/** Starts the three pods of a new cluster, and a host for the client `shop`. */
const foundCluster = Effect.fnUntraced(function* (context: TestContext) {
  const missing = Hosts.missing()
  if (missing !== undefined) return context.skip(missing)
  const directory = yield* TemporaryDirectory.make("pods")
  const domains = ["sealog", `sealog.${Pods.namespace}.svc`] as const
  const names = [...Pods.names, "shop"]
  const hosts = yield* Hosts.make({ directory, names, millis: 0, domains })
  const pods = Pods.make({ directory, hosts })
  const secrets = { "sealog-kek": yield* generated(directory, "kek") }
  const founding = { ...secrets, "sealog-bootstrap": yield* generated(directory, "secret") }
  const nodes = yield* Effect.forEach(Pods.names, (name) => pods.start(name, founding), {
    concurrency: "unbounded"
  })
  return { hosts, nodes, pods, secrets }
})

const joinWith = (invitation: string): Pods.Changes => ({
  SEALOG_BOOTSTRAP: undefined,
  SEALOG_BOOTSTRAP_SECRET: undefined,
  SEALOG_JOIN: invitation
})

describe("deploy/kubernetes.yaml", () => {
  it.live("is valid according to the Kubernetes schemas", () =>
    Effect.gen(function* () {
      expect(yield* KubernetesSchemas.complaints(Manifest.described)).toEqual([[], [], []])
    })
  )

  it.live.each([
    ["securityContext:", "securityContex:"],
    ["podManagementPolicy: Parallel", "podManagementPolicy: Paralel"],
    ["replicas: 3", "replicas: 3.5"]
  ])("fails the Kubernetes schema check if this text in it is mistyped: %s", ([right, wrong]) =>
    Effect.gen(function* () {
      const slipped = Manifest.parse(Manifest.text.replace(right!, wrong!))
      const complaints = yield* KubernetesSchemas.complaints(slipped)
      expect(complaints.map(({ length }) => length > 0)).toEqual([false, false, true])
    })
  )

  it("refers only to services, labels and ports that it defines", () => {
    const { spec } = Manifest.ofKind("StatefulSet")
    const { labels } = spec!.template.metadata!
    const service = Manifest.ofKind("Service")
    expect(spec!.serviceName).toBe(service.metadata!.name)
    expect(labels).toMatchObject(service.spec!.selector!)
    expect(labels).toMatchObject(spec!.selector.matchLabels!)
    expect(labels).toMatchObject(
      Manifest.ofKind("PodDisruptionBudget").spec!.selector!.matchLabels!
    )
    const { containers } = spec!.template.spec!
    const { livenessProbe, ports, readinessProbe, startupProbe } = containers[0]!
    const probed = [livenessProbe, readinessProbe, startupProbe].map(
      (probe) => probe!.httpGet!.port
    )
    expect(ports!.map(({ name }) => name)).toEqual(expect.arrayContaining(probed))
    const ofService = service.spec!.ports!.map(({ name, port }) => ({ name, containerPort: port }))
    expect(ports).toEqual(ofService)
  })

  it("never puts two members on one machine", () => {
    const { metadata, spec } = Manifest.ofKind("StatefulSet").spec!.template
    expect(spec!.affinity?.podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution).toEqual(
      [{ topologyKey: "kubernetes.io/hostname", labelSelector: { matchLabels: metadata!.labels } }]
    )
  })

  it("lets pods start and find each other before any is ready, because readiness needs a majority", () => {
    expect(Manifest.ofKind("StatefulSet").spec!.podManagementPolicy).toBe("Parallel")
    expect(Manifest.ofKind("Service").spec!.publishNotReadyAddresses).toBe(true)
  })

  it("uses the container image of the current Sealog version", () => {
    const { containers } = Manifest.ofKind("StatefulSet").spec!.template.spec!
    expect(containers[0]!.image).toBe(`sealog:${version}`)
  })

  it("meets the Pod Security level `restricted`", () => {
    const { containers, hostNetwork, securityContext, volumes } =
      Manifest.ofKind("StatefulSet").spec!.template.spec!
    expect(securityContext).toMatchObject({
      runAsNonRoot: true,
      seccompProfile: { type: "RuntimeDefault" }
    })
    expect(containers.map((container) => container.securityContext)).toEqual([
      {
        allowPrivilegeEscalation: false,
        capabilities: { drop: ["ALL"] },
        readOnlyRootFilesystem: true
      }
    ])
    expect(hostNetwork).toBeUndefined()
    expect(volumes!.flatMap((volume) => Object.keys(volume)).toSorted()).toEqual([
      "name",
      "projected"
    ])
  })

  it.live(
    "runs a cluster that serves remote clients, and survives the loss of pods and volumes",
    (context) =>
      Effect.gen(function* () {
        const { hosts, nodes, pods, secrets } = yield* foundCluster(context)
        const [, second, third] = nodes
        const on = (name: string, ...line: ReadonlyArray<string>) =>
          done(pods.execute(name, ...line))
        const members = on("sealog-0", "status", "--json").pipe(
          Effect.map(
            (text) => JSON.parse(text).members as ReadonlyArray<{ readonly nodeName: string }>
          ),
          Effect.map((all) => all.map(({ nodeName }) => nodeName).toSorted())
        )
        expect(yield* members).toEqual(Pods.names)

        const written = "/var/lib/sealog/shop.access"
        yield* on("sealog-0", ...["access", "add", "shop", "--role", "write", "--out", written])
        const file = join(pods.volumeOf("sealog-0", "data"), "shop.access")
        const client = (...line: ReadonlyArray<string>) =>
          NodeProcess.start([...line, "--access", file], {
            wrapper: hosts.places.get("shop")!.wrapper!
          }).pipe(
            Effect.flatMap(({ end }) => end),
            Effect.scoped,
            done
          )
        yield* client("kv", "put", "orders/1", "two books")

        // The pod is deleted and recreated at another address, without the bootstrap secret.
        second!.kill("SIGTERM")
        expect((yield* second!.end).code).toBe(0)
        yield* hosts.move("sealog-1", "10.77.0.101")
        yield* pods.start("sealog-1", secrets)
        const through = (name: string) => ["--endpoint", `${name}.sealog:7070`]
        expect(yield* client("kv", "get", "orders/1", ...through("sealog-1"))).toBe("two books")

        third!.kill("SIGKILL")
        yield* third!.end
        yield* on("sealog-0", "member", "remove", "sealog-2")
        rmSync(pods.volumeOf("sealog-2", "data"), { recursive: true })
        const { join: invitation } = JSON.parse(yield* on("sealog-0", "member", "invite", "--json"))
        const invited = yield* pods.start("sealog-2", secrets, joinWith(invitation))
        expect(yield* members).toEqual(Pods.names)
        expect(yield* client("kv", "get", "orders/1", ...through("sealog-2"))).toBe("two books")

        // An existing member ignores the list of founders, even if it joined by invitation, and a spent
        // invitation beside that list.
        invited.kill("SIGTERM")
        expect((yield* invited.end).code).toBe(0)
        yield* pods.start("sealog-2", secrets, { SEALOG_JOIN: invitation })
        expect(yield* client("kv", "get", "orders/1", ...through("sealog-2"))).toBe("two books")
      })
  )
})

describe("backup and restore on Kubernetes", () => {
  it.live("use a valid pod with the first node's image, user and volume", () =>
    Effect.gen(function* () {
      expect(yield* KubernetesSchemas.complaints(Manifest.forRestore)).toEqual([[], []])
      const { template, volumeClaimTemplates } = Manifest.ofKind("StatefulSet").spec!
      const { metadata, spec } = volumeClaimTemplates![0]!
      const claimName = `${metadata!.name}-${Pods.names[0]}`
      expect(Manifest.ofKind("PersistentVolumeClaim")).toMatchObject({
        metadata: { name: claimName },
        spec
      })
      const { image, securityContext, volumeMounts } = template.spec!.containers[0]!
      expect(Manifest.ofKind("Pod").spec).toMatchObject({
        securityContext: template.spec!.securityContext,
        containers: [{ image, securityContext, volumeMounts }],
        volumes: [
          { name: "data", persistentVolumeClaim: { claimName } },
          { name: "secrets", secret: { secretName: "sealog-kek", defaultMode: 0o440 } }
        ]
      })
    })
  )

  it.live("bring back a cluster that lost every volume, with the manual's commands", (context) =>
    Effect.gen(function* () {
      const steps = manual.slice(manual.indexOf("## Back up"), manual.indexOf("## Replace or add"))
      const { nodes, pods, secrets } = yield* foundCluster(context)
      const [, from, to] = /mv (\S+) (\S+)/.exec(steps)!
      const commands = steps
        .replaceAll(from!, to!)
        .match(/kubectl exec .+?(?= &&|$)/gm)!
        .map((line) => done(pods.executeLine(line)))
      expect(commands).toHaveLength(6)
      const [save, verify, restore, invite, status, count] = commands
      yield* done(pods.execute("sealog-0", "kv", "put", "orders/1", "two books"))
      yield* save!
      expect(yield* verify!).toContain("1 with encrypted values")

      for (const { kill } of nodes) kill("SIGKILL")
      for (const { end } of nodes) yield* end
      for (const name of Pods.names) rmSync(pods.volumeOf(name, "data"), { recursive: true })
      pods.provision("sealog-0", secrets)
      yield* restore!
      const restoredNodes = [yield* pods.start("sealog-0", secrets)]
      for (const name of Pods.names.slice(1)) {
        const [, invitation] = /--join (\S+)/.exec(yield* invite!)!
        restoredNodes.push(yield* pods.start(name, secrets, joinWith(invitation!)))
      }
      const threeVoters = Effect.map(
        status!,
        (text) => text.match(/ voter +(Leader|Follower)/g)?.[2]
      )
      yield* answered(threeVoters)
      yield* done(pods.execute("sealog-0", "encryption", "audit"))
      expect(yield* count!).toBe("1")

      // Each pod also starts with the manifest's own settings.
      for (const { kill } of restoredNodes) kill("SIGKILL")
      for (const { end } of restoredNodes) yield* end
      for (const name of Pods.names) yield* pods.start(name, secrets)
      expect(yield* done(pods.execute("sealog-1", "kv", "get", "orders/1"))).toBe("two books")
    })
  )
})

it.live(
  "the manual's steps replace the KEK of running pods, and leave none on a volume",
  (context) =>
    Effect.gen(function* () {
      const { nodes, pods, secrets } = yield* foundCluster(context)
      const [addSlot, rotate] = manual
        .slice(manual.indexOf("## Replace the KEK"))
        .match(/kubectl exec .+?(?= &&|$)/gm)!
        .map((line) => pods.executeLine(line))
      yield* done(pods.execute("sealog-0", "kv", "put", "orders/1", "two books"))
      const old = secrets["sealog-kek"].kek!
      const next = (yield* generated(yield* TemporaryDirectory.make("kek"), "kek")).kek!
      const both = { "sealog-kek": { kek: old, "kek.new": next } }
      const replaced = { "sealog-kek": { kek: next } }

      // Each pod sees a changed secret at its own time. Until then, a step fails, and can be repeated.
      expect((yield* addSlot!).code).toBe(1)
      expect((yield* rotate!).code).toBe(1)
      pods.provision("sealog-0", both)
      yield* done(addSlot!)
      for (const name of Pods.names) {
        expect((yield* rotate!).code, `before ${name} has the new KEK`).toBe(1)
        pods.provision(name, replaced)
      }
      expect(yield* done(rotate!)).toContain("has replaced the previous KEKs")

      for (const { kill } of nodes) kill("SIGTERM")
      for (const { end } of nodes) expect((yield* end).stderr).not.toContain("RestartUnsafe")
      const files = Pods.names
        .flatMap((name) => globSync(join(pods.volumeOf(name, "data"), "**")))
        .filter((path) => statSync(path).isFile() && !path.includes("BALLAST"))
      expect(files.length).toBeGreaterThan(0)
      expect(files.filter((path) => readFileSync(path).includes(next))).toEqual([])
      for (const name of Pods.names) yield* pods.start(name, replaced)
      expect(yield* done(pods.execute("sealog-1", "kv", "get", "orders/1"))).toBe("two books")
    })
)
