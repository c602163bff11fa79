/**
 * `deploy/kubernetes-database.yaml` and the manual's CronJob pass the Kubernetes schemas, and pods with their
 * settings behave as the manual describes.
 */
import { randomBytes } from "node:crypto"
import { readFileSync } from "node:fs"
import { createConnection, createServer } from "node:net"
import { join } from "node:path"
import { pipeline } from "node:stream"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Hosts from "../machines/Hosts.ts"
import { until } from "../support/DatabaseService.ts"
import * as Manual from "../support/Manual.ts"
import * as KubernetesSchemas from "./KubernetesSchemas.ts"
import * as Manifest from "./Manifest.ts"
import * as Pods from "./Pods.ts"

const [, yaml] = /```yaml\n(.*?)```/s.exec(Manual.page("operate/kubernetes-database"))!
const all = [...Manifest.forDatabase, ...Manifest.parse(yaml!.replaceAll(/^ {3}/gm, ""))]
const { replicas, selector, template } = Manifest.ofKind("Deployment", all).spec!
const pod = template.spec!
const job = Manifest.ofKind("CronJob", all).spec!.jobTemplate.spec!.template.spec!
const service = Manifest.ofKind("Service", all)

it.live("the manifest and the CronJob are valid according to the Kubernetes schemas", () =>
  Effect.gen(function* () {
    expect(yield* KubernetesSchemas.complaints(all)).toEqual([[], [], [], [], []])
  })
)

it("two replicas avoid one machine, and share a budget and an ordinary Service", () => {
  const matchLabels = template.metadata!.labels
  expect([replicas, selector]).toEqual([2, { matchLabels }])
  expect(Manifest.ofKind("PodDisruptionBudget", all).spec).toEqual({ maxUnavailable: 1, selector })
  expect(
    pod.affinity!.podAntiAffinity!.preferredDuringSchedulingIgnoredDuringExecution
  ).toMatchObject([
    { podAffinityTerm: { topologyKey: "kubernetes.io/hostname", labelSelector: selector } }
  ])
  const { containerPort: port, name } = pod.containers[0]!.ports![0]!
  expect(service.spec).toEqual({ selector: matchLabels, ports: [{ name, port }] })
})

it("every probe asks for /healthz, which a standby passes too", () => {
  const { env, livenessProbe, ports, readinessProbe, startupProbe } = pod.containers[0]!
  for (const probe of [livenessProbe, readinessProbe, startupProbe])
    expect(probe!.httpGet).toEqual({ path: "/healthz", port: "metrics", scheme: "HTTPS" })
  const { containerPort } = ports!.find(({ name }) => name === "metrics")!
  expect(env).toContainEqual({ name: "SEALOG_METRICS_LISTEN", value: `0.0.0.0:${containerPort}` })
})

it("the startup probe and a rollout wait an hour for an opening", () => {
  const { failureThreshold, periodSeconds } = pod.containers[0]!.startupProbe!
  const { progressDeadlineSeconds } = Manifest.ofKind("Deployment", all).spec!
  expect([failureThreshold! * periodSeconds!, progressDeadlineSeconds]).toEqual([3_600, 3_600])
})

it("the instances and the job have the image, the user and the restrictions of a cluster's pods", () => {
  const member = Manifest.ofKind("StatefulSet").spec!.template.spec!
  const { fsGroupChangePolicy: _, ...user } = member.securityContext!
  const { image, securityContext } = member.containers[0]!
  for (const spec of [pod, job]) {
    expect(spec).toMatchObject({
      automountServiceAccountToken: false,
      enableServiceLinks: false,
      securityContext: user,
      containers: [{ image, securityContext }]
    })
  }
})

/** A pod's host has no route to this machine, so the database gets a Unix socket in the pod's volume. */
const forwardDatabase = (directory: string, port: number) =>
  Effect.acquireRelease(
    Effect.sync(() =>
      createServer((near) =>
        pipeline(near, createConnection(port, "127.0.0.1"), near, () => {})
      ).listen({
        path: join(directory, ".s.PGSQL.5432"),
        writableAll: true
      })
    ),
    (server) => Effect.sync(() => server.close())
  )

it.live("the pods refuse a missing log, and the job's access file outlasts the holder", (context) =>
  Effect.gen(function* () {
    const missing = Hosts.missing() ?? Postgres.missing
    if (missing !== undefined) return context.skip(missing)
    const directory = yield* TemporaryDirectory.make("pods")
    // The Service's name leads to the second pod.
    const [first, second] = ["first", service.metadata!.name!]
    const domains = [`${Pods.namespace}.svc`] as const
    const hosts = yield* Hosts.make({
      directory,
      names: [first, second, "job"],
      millis: 0,
      domains
    })
    const { primary } = yield* Postgres.startAlone
    const url = new URL(primary.url)
    url.search = "host=/var/lib/sealog&port=5432"
    const secrets = {
      "sealog-kek": { kek: randomBytes(32) },
      "sealog-database": { url: Buffer.from(url.href) }
    }
    const pods = Pods.make({ directory, hosts, pod })
    for (const name of [first, second]) {
      pods.provision(name, secrets)
      yield* forwardDatabase(pods.volumeOf(name, "cache"), primary.port)
    }

    const refused = yield* (yield* pods.create(first, secrets)).end
    expect(refused).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("--require-intact-log")
    })
    const holder = yield* pods.start(first, secrets, { SEALOG_REQUIRE_INTACT_LOG: undefined })
    for (const line of ["kv put a 1", "access add backup --role backup --out /var/lib/sealog/new"])
      expect(yield* pods.execute(first, ...line.split(" "))).toMatchObject({ code: 0 })
    const standby = yield* pods.create(second, secrets)
    yield* until(Effect.sync(() => standby.stderr().includes("StandingBy")))
    holder.kill("SIGTERM")
    yield* NodeProcess.ready(standby)

    const jobs = Pods.make({ directory, hosts, pod: job })
    const access = readFileSync(join(pods.volumeOf(first, "cache"), "new"))
    jobs.provision("job", { ...secrets, "sealog-backup": { "backup.access": access } })
    const lines = job.containers[0]!.args![0]!.match(/(?<=^sealog ).+/gm)!
    expect(
      yield* Effect.forEach(lines, (line) => jobs.execute("job", ...line.split(" ")))
    ).toMatchObject([
      { code: 0 },
      { code: 0, stdout: expect.stringContaining("1 with encrypted values") }
    ])
  })
)
