/** Parses the Kubernetes manifests and `deploy/Containerfile` for the tests in this folder. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import type { IDeployment, IStatefulSet } from "kubernetes-models/apps/v1"
import type { ICronJob } from "kubernetes-models/batch/v1"
import type { IPodDisruptionBudget } from "kubernetes-models/policy/v1"
import type { IPersistentVolumeClaim, IPod, IService } from "kubernetes-models/v1"
import { parseAllDocuments } from "yaml"

export type Described =
  | ICronJob
  | IDeployment
  | IPersistentVolumeClaim
  | IPod
  | IPodDisruptionBudget
  | IService
  | IStatefulSet

const textOf = (name: string) =>
  readFileSync(join(import.meta.dirname, "../../deploy", name), "utf8")

/** Parses as YAML 1.1, like Kubernetes, so 0440 is octal. */
export const parse = (text: string): ReadonlyArray<Described> =>
  parseAllDocuments(text, { version: "1.1", uniqueKeys: true }).map((document) => {
    const [error] = document.errors
    if (error !== undefined) throw error
    return document.toJS() as Described
  })

export const text = textOf("kubernetes.yaml")
export const described = parse(text)
export const forRestore: ReadonlyArray<Described> = parse(textOf("kubernetes-restore.yaml"))
export const forDatabase: ReadonlyArray<Described> = parse(textOf("kubernetes-database.yaml"))

export const ofKind = <K extends Described["kind"]>(
  kind: K,
  all: ReadonlyArray<Described> = [...described, ...forRestore]
) => all.find((one) => one.kind === kind) as Extract<Described, { readonly kind: K }>

const containerFile = textOf("Containerfile")
const path = "/usr/local/bin:/usr/bin:/bin"

/** The environment variables that the image sets. */
export const imageEnvironment: Readonly<Record<string, string>> = Object.fromEntries(
  Array.from(containerFile.matchAll(/^(?:ENV)? +([A-Z_]+)=(\S+)/gm), ([, name, value]) => [
    name!,
    value!.replace("$PATH", path)
  ])
)

export const entrypoint: ReadonlyArray<string> = JSON.parse(
  /^ENTRYPOINT (.+)$/m.exec(containerFile)![1]!
)
