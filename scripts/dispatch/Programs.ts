/**
 * The programs of `npm run verify`, `npm run bench` and `npm run example`, by name.
 *
 * Proof: `test/scripts/Dispatch.test.ts`.
 */

export interface Group {
  /** What each program does, in one line. */
  readonly programs: Readonly<Record<string, string>>
  /** Returns the program's file, relative to the checkout. */
  readonly pathOf: (name: string) => string
  /** The program that runs if the command names none. */
  readonly defaultName?: string
  /** The programs do not know `--help`, so their first comment serves as their help. */
  readonly isHelpInComment?: boolean
}

const verify: Group = {
  pathOf: (name) => `scripts/verify/${name}.ts`,
  programs: {
    campaign: "Runs the random searches in turn, with new seeds, until the time is up",
    "damage-rounds": "Damages the files of real nodes under load",
    disaster: "Recovers from the loss of all disks, a majority, one machine and the KEK",
    explore: "Visits every state of a small cluster during a cutover",
    fuzz: "Feeds mutated inputs to every decoder",
    histories: "Runs the linearizability checker on histories whose verdicts are known",
    image: "Builds the container image, and runs the Kubernetes manifest in it",
    interop: "Runs etcd's test scripts on the Raft core",
    "kill-rounds": "Kills a node under load, in every phase of the encryption",
    "ledgers-failover": "Fails PostgreSQL over under the ledgers example",
    life: "Takes a node with awkward data through its life",
    machines: "Searches every packet between separate hosts for plaintext",
    "narrow-links": "Lets a simulated member return over a narrow link",
    nemesis: "Injects faults into real clusters, and checks the clients' histories",
    "power-loss": "Simulates power losses on real LMDB files",
    "sealing-bugs": "Plants bugs in the encryption of a log in a database",
    simulate: "Runs simulated clusters under faults",
    "slow-disks": "Runs simulated clusters on slow and hung disks",
    spec: "Checks the formal model of the cutover, and replays its traces on the real code",
    versions: "Tests the oldest and newest supported versions of Node and the peer dependencies",
    "workflow-rounds": "Kills, freezes and replaces the runners of workflows"
  }
}

const bench: Group = {
  pathOf: (name) => `bench/${name}.ts`,
  defaultName: "all",
  programs: {
    all: "Runs every command of docs/reference/performance.md; this is the default",
    barrier: "Measures how long a cutover blocks writes",
    client: "Measures batched calls, a fleet of clients, or memory and disk over time",
    cluster: "Compares three real nodes with etcd or Vault",
    encrypt: "Measures `sealog encryption enable` while a client writes",
    expiry: "Measures calls while many keys are due",
    failover: "Measures how long a write waits after the leader is killed or frozen",
    messages: "Compares Effect Cluster's messages with Effect's storage on PostgreSQL",
    open: "Builds the package, and compares `open` with `node:sqlite`",
    shared: "Compares logs in PostgreSQL with plain inserts",
    "snapshot-join": "Measures the transfer of a large state to a new member",
    writes: "Measures durable puts in one process, in plaintext and encrypted"
  }
}

const example: Group = {
  pathOf: (name) => `examples/${name}/main.ts`,
  isHelpInComment: true,
  programs: {
    client: "Two clients use a cluster, one with Effect and one with promises",
    cluster: "A ledger runs in three processes, and one process is killed",
    cutover: "A program switches the log of its node to encryption",
    embedded: "A ledger runs its own state machine on an encrypted node",
    http: "An HTTP service keeps answering while its log switches to encryption",
    ledgers: "Three processes serve a thousand logs in PostgreSQL",
    limits: "Three processes share a rate limit",
    nightly: "Every process runs the same job, which takes effect once a night",
    "own-parts": "A node gets its data keys from the program's own key service",
    workflow: "A workflow finishes although its processes are killed in turn"
  }
}

/** The keys are scripts of `package.json`. */
export const groups: ReadonlyMap<string, Group> = new Map(
  Object.entries({ verify, bench, example })
)

export const hasProgram = ({ programs }: Group, name: string): boolean =>
  Object.hasOwn(programs, name)
