/**
 * `deploy/kubernetes.yaml` passes the Kubernetes schemas, and its resources refer to each other correctly.
 * Nodes started with its settings, on hosts named like its pods, behave as the manual describes.
 */
import { readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import { version } from "../../src/domain/Version.ts"
import * as Hosts from "../machines/Hosts.ts"
import { sealog } from "../support/ProcessSealog.ts"
import * as KubernetesSchemas from "./KubernetesSchemas.ts"
import * as Manifest from "./Manifest.ts"
import * as Pods from "./Pods.ts"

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
        const missing = Hosts.missing()
        if (missing !== undefined) return context.skip(missing)
        const directory = yield* TemporaryDirectory.make("pods")
        const domains = ["sealog", `sealog.${Pods.namespace}.svc`] as const
        const names = [...Pods.names, "shop"]
        const hosts = yield* Hosts.make({ directory, names, millis: 0, domains })
        const pods = Pods.make({ directory, hosts })
        const secrets = { "sealog-kek": yield* generated(directory, "kek") }
        const founding = { ...secrets, "sealog-bootstrap": yield* generated(directory, "secret") }
        const [, second, third] = yield* Effect.forEach(
          Pods.names,
          (name) => pods.start(name, founding),
          { concurrency: "unbounded" }
        )
        const on = (name: string, ...line: ReadonlyArray<string>) =>
          done(pods.execute(name, ...line))
        const members = on("sealog-0", "status", "--json").pipe(
          Effect.map(
            (text) => JSON.parse(text).members as ReadonlyArray<{ readonly nodeName: string }>
          ),
          Effect.map((all) => all.map(({ nodeName }) => nodeName).toSorted())
        )
        expect(yield* members).toEqual(Pods.names)

        yield* on("sealog-0", "encryption", "enable-storage-envelope")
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
        const founded = { SEALOG_BOOTSTRAP: undefined, SEALOG_BOOTSTRAP_SECRET: undefined }
        const invited = yield* pods.start("sealog-2", secrets, {
          ...founded,
          SEALOG_JOIN: invitation
        })
        expect(yield* members).toEqual(Pods.names)
        expect(yield* client("kv", "get", "orders/1", ...through("sealog-2"))).toBe("two books")

        // An existing member ignores the list of founders, even if it joined by invitation.
        invited.kill("SIGTERM")
        expect((yield* invited.end).code).toBe(0)
        yield* pods.start("sealog-2", secrets)
        expect(yield* client("kv", "get", "orders/1", ...through("sealog-2"))).toBe("two books")
      })
  )
})
