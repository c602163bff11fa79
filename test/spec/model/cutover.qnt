// -*- mode: Bluespec; -*-
/// The rules of SPEC §9–§13. A gap variant switches a rule off, and must then break an invariant.
module rules {
  type Rule =
    | AppendGuard      // §10: no plaintext entry is appended while a marker counts
    | Rotations        // not a rule: switching it off disables key rotations
    | NoopGate         // §13: intake opens when the leader's own noop is applied
    | TermBinding      // §9: a proposal is appended in the term it was admitted in, or never
    | SingleFlight     // §12: only one cutover runs at a time
    | BarrierCloses    // §12.1: a closed barrier refuses user proposals
    | Drain            // §12.2: the marker waits until no user proposal is in flight
    | TermEndsFlight   // §9: proposals of an earlier term do not count as in flight
    | DrainBound       // §12.3: the marker is proposed in the term of the preflight, or never
    | OpensTimedOut    // §12.2: a drain that times out opens the barrier
    | OpensRefused     // §12: the barrier opens if the marker was refused, or never proposed
    | AdminPasses      // §9: the marker passes the closed barrier
    | OpensApplied     // §12 (a): the barrier opens once the marker is applied
    | NotBeforeApplied // §12 (a): the barrier stays closed while the marker is only appended
    | OpensStale       // §12 (b): the barrier opens when the marker is applied as stale
    | OpensTermLeft    // §12 (c): the barrier opens when the node leaves the marker's term
    | BoundToTerm      // §12 (c): leading again in a later term also counts as leaving the term
    | TimeoutKeepsShut // §12: a caller's time-out keeps the barrier closed once the marker is proposed
    | FlagAtApply      // §13: the wrap flag is set when the marker is applied, not when it is appended
    | FlagOnAll        // §13: every replica sets the flag, not only the leader
    | FlagAtStart      // §13: a node sets the flag at start-up if it has a cutover index
    | FlagBySnapshot   // §13: installing a snapshot that covers the marker sets the flag
    | StaleIsNoop      // §11: a stale marker changes nothing
    | FirstCuts        // §11: a marker above the cutover index changes nothing
    | OneMarker        // §10: a second marker is refused while the first counts
    | ForgetsTruncated // §10: a truncated marker no longer counts
    | CountsCompacted  // §10: a compacted marker still counts, because the sidecar records it
    | ScansAtStart     // §10: at start-up the guard looks for markers that are not applied
    | SnapshotCutover  // §16: a snapshot carries the cutover index
    | StrictlyAbove    // §11: entries above the cutover index are sealed, but the entry at it is not
    | ZeroIsNone       // §11: a cutover index of 0 means that no entry is sealed

  /// One step. If a random search rarely finds a gap, its variant lists the moves that lead to it.
  /// The moves after that list are random. An impossible move ends the trace.
  type Move = { name: str, node: int, peer: int }
  pure def by(name: str, node: int): Move = { name: name, node: node, peer: 0 }
  pure def between(name: str, node: int, peer: int): Move = { name: name, node: node, peer: peer }

  /// Node 1 has appended the marker, and no other node has it.
  pure val PROPOSED = [by("begin", 1), by("drained", 1), by("accept", 1)]
  /// Node 1 has applied the marker. Node 2 has the marker, and knows that it is committed.
  pure val CUT_OVER = PROPOSED.concat([between("replicate", 1, 2), between("acknowledge", 1, 2),
    between("replicate", 1, 2), by("apply", 1)])
  /// Node 1 has the cutover in its durable state, restarts, and leads again.
  pure val STARTED_ANEW = CUT_OVER.concat([by("compact", 1), by("restart", 1), between("elect", 1, 2)])
  /// Node 2 has applied the marker as a follower, and now leads.
  pure val FOLLOWER_LEADS = CUT_OVER.concat([by("apply", 2), between("elect", 2, 3)])
  /// Node 2 was elected and truncated the marker of node 1. Node 1 now leads again.
  pure val TRUNCATED = PROPOSED.concat([between("elect", 2, 3), between("replicate", 2, 1), between("elect", 1, 3)])
  /// Node 3 has installed a snapshot that ends at the marker, and now leads.
  pure val SNAPSHOT_LEADS = CUT_OVER.concat([by("compact", 1), between("snapshot", 1, 3),
    between("elect", 3, 2)])
  /// Node 1 closed its barrier in term 1 with a write still pending, and now leads term 3.
  pure val DRAINS_TWO_TERMS = [by("admit", 1), by("batch", 1), by("begin", 1), between("elect", 2, 3),
    between("replicate", 2, 1), between("elect", 1, 3), between("replicate", 1, 2),
    between("acknowledge", 1, 2), by("apply", 1), by("apply", 1)]
  /// A write admitted in term 1 waits at node 1; node 2 has appended a marker in term 2 and sent it
  /// to node 1, which leads again and knows that its own noop is committed.
  pure val WAITS_TWO_TERMS = [by("admit", 1), by("batch", 1), between("elect", 2, 3),
    between("replicate", 2, 3), between("acknowledge", 2, 3), by("apply", 2), by("begin", 2),
    by("drained", 2), by("accept", 2), between("replicate", 2, 1), between("elect", 1, 3),
    between("replicate", 1, 2), between("acknowledge", 1, 2)]
}

/// The cutover over a Raft whose messages are not modelled: an election, an append to one follower
/// and an acknowledgement are one step each. Entries stay in `log` after compaction (`base`), for
/// the invariants only: no action reads below `base`.
module cutover {
  import rules.*
  const OFF: Set[Rule]
  const PREFIX: List[Move]
  pure def on(rule: Rule): bool = not(OFF.contains(rule))

  pure val NODES = 1.to(3)
  pure val TERM_MAX = 3
  pure val LENGTH_MAX = 8

  type Kind = Noop | User | Rotation | Marker
  /// `key`: the DEK that a marker names, or that a rotation activates.
  type Entry = { kind: Kind, term: int, key: int, sealed: bool }
  /// The applied state: index, active raft DEK, cutover index (0 = none).
  type State = { applied: int, key: int, cutover: int }
  /// `Draining` holds the term and the DEK of the preflight. In `Waiting`, `index` 0 means that the
  /// engine has received the marker, but has not appended it yet.
  type Program = Idle | Draining({ term: int, key: int }) | Waiting({ term: int, index: int })
  type Node = {
    term: int, leads: bool, log: List[Entry], base: int, commit: int,
    acked: int,               // the last index that it acknowledged to the leader of its term
    state: State, durable: State,
    flag: bool, closed: bool, inflight: int, program: Program,
    queue: List[int],         // terms of admitted user proposals that have not read the flag yet
    inbox: List[Entry],       // proposals that the engine has not handled yet
    phantom: bool,            // ForgetsTruncated off: the guard still counts a truncated marker
    unseen: int               // ScansAtStart off: the guard ignores entries up to this index
  }
  var nodes: int -> Node
  /// The events so far, and the last move. No action depends on them.
  var seen: Set[str]
  var last: Move
  var steps: int

  pure def entry(k: Kind, t: int, key: int, s: bool): Entry =
    { kind: k, term: t, key: key, sealed: s }
  pure def isNormal(e: Entry): bool = e.kind != Noop
  /// I7's "effective": the first marker that names the DEK active at its index; 0 if there is none.
  pure def effective(log: List[Entry]): int =
    log.foldl({ at: 0, key: 0, found: 0 }, (f, e) => {
      at: f.at + 1,
      key: if (e.kind == Rotation) e.key else f.key,
      found: if (f.found == 0 and e.kind == Marker and e.key == f.key) f.at + 1 else f.found
    }).found
  /// Indexes of markers in (from, last].
  pure def markersAbove(n: Node, from: int): Set[int] =
    (from + 1).to(n.log.length()).filter(i => n.log[i - 1].kind == Marker)
  /// §10: does a marker count?
  pure def counts(n: Node): bool = or {
    n.state.cutover != 0 and (on(CountsCompacted) or n.state.cutover > n.base),
    markersAbove(n, n.state.applied).exists(i => i > n.unseen),
    n.phantom
  }
  /// §13: does the node accept proposals?
  pure def isOpen(n: Node): bool = n.leads and (not(on(NoopGate)) or n.log.indices().exists(i =>
    i < n.state.applied and n.log[i].kind == Noop and n.log[i].term == n.term))
  pure def released(n: Node): Node = { ...n, program: Idle, closed: false }
  pure def refused(n: Node): Node = if (on(OpensRefused)) released(n) else { ...n, program: Idle }
  /// §9, §12 (c): what a node does when it leaves the term it led.
  pure def left(n: Node): Node =
    val m = { ...n, leads: false, inflight: if (on(TermEndsFlight)) 0 else n.inflight }
    match n.program {
      | Waiting(w) => if (n.leads and w.index > 0 and on(OpensTermLeft) and on(BoundToTerm)) released(m) else m
      | _ => m
    }
  pure def entered(n: Node, t: int): Node =
    if (t > n.term) { ...left(n), term: t, acked: 0 } else n
  pure def lastTerm(log: List[Entry]): int =
    if (log.length() == 0) 0 else log[log.length() - 1].term

  action did(name: str, n: int, peer: int, happened: Set[str]): bool = all {
    last' = between(name, n, peer),
    steps' = steps + 1,
    seen' = seen.union(happened),
  }

  /// Node 1 leads term 1, its noop applied everywhere; phase 1, DEK 0 active.
  action init = all {
    nodes' = NODES.mapBy(n => {
      term: 1, leads: n == 1, log: [entry(Noop, 1, 0, false)], base: 0, commit: 1, acked: 1,
      state: { applied: 1, key: 0, cutover: 0 }, durable: { applied: 1, key: 0, cutover: 0 },
      flag: false, closed: false, inflight: 0, program: Idle, queue: [], inbox: [], phantom: false,
      unseen: 0
    }),
    seen' = Set(),
    last' = by("init", 0),
    steps' = 0,
  }

  /// Raft §3.4: one voter and the candidate are a quorum of three.
  action elect(n: int, v: int): bool = {
    val c = nodes.get(n)
    val w = nodes.get(v)
    val t = if (c.term > w.term) c.term + 1 else w.term + 1
    all {
      n != v, not(c.leads), t <= TERM_MAX, c.log.length() < LENGTH_MAX,
      or { lastTerm(c.log) > lastTerm(w.log),
           lastTerm(c.log) == lastTerm(w.log) and c.log.length() >= w.log.length() },
      nodes' = nodes.set(v, entered(w, t)).set(n, {
        ...entered(c, t), leads: true, log: c.log.append(entry(Noop, t, 0, false)) }),
      did("elect", n, v, if (markersAbove(c, c.state.applied) != Set()) Set("crossed") else Set()),
    }
  }
  /// Raft §3.5: the follower's log becomes the leader's; what conflicts is truncated (§10).
  action replicate(n: int, f: int): bool = {
    val l = nodes.get(n)
    val g = entered(nodes.get(f), l.term)
    val agree = g.log.indices().filter(i =>
      i < l.log.length() and l.log[i].term == g.log[i].term).size()
    val gone = markersAbove(g, agree) != Set()
    all {
      n != f, l.leads, l.term >= nodes.get(f).term, agree >= l.base,
      g.acked < l.log.length() or g.commit < l.commit,
      nodes' = nodes.set(f, { ...g, log: l.log, acked: l.log.length(),
        commit: if (g.commit < l.commit) l.commit else g.commit,
        phantom: g.phantom or (gone and not(on(ForgetsTruncated))),
        unseen: if (g.unseen < agree) g.unseen else agree }),
      did("replicate", n, f, if (gone) Set("truncated") else Set()),
    }
  }
  /// Raft §3.6.2: the leader and one follower are a quorum, but only for an entry of the leader's term.
  action acknowledge(n: int, f: int): bool = {
    val l = nodes.get(n)
    val g = nodes.get(f)
    all {
      n != f, l.leads, g.term == l.term, g.acked > l.commit, l.log[g.acked - 1].term == l.term,
      nodes' = nodes.set(n, { ...l, commit: g.acked }),
      did("acknowledge", n, f, if (markersAbove(l, l.commit).exists(i => i <= g.acked)) Set("committed") else Set()),
    }
  }
  /// §16: a follower that needs compacted entries installs the leader's durable state.
  action snapshot(n: int, f: int): bool = {
    val l = nodes.get(n)
    val g = entered(nodes.get(f), l.term)
    val agree = g.log.indices().filter(i =>
      i < l.log.length() and l.log[i].term == g.log[i].term).size()
    val s = if (on(SnapshotCutover)) l.durable else { ...l.durable, cutover: 0 }
    all {
      n != f, l.leads, l.term >= nodes.get(f).term, agree < l.base, g.commit < s.applied,
      nodes' = nodes.set(f, { ...g, log: l.log.slice(0, s.applied), base: s.applied,
        commit: s.applied, acked: s.applied, state: s, durable: s, phantom: false, unseen: 0,
        flag: g.flag or (on(FlagBySnapshot) and s.cutover != 0) }),
      did("snapshot", n, f, if (s.cutover == 0) Set()
        else if (s.cutover == s.applied) Set("by snapshot", "snapshot at marker") else Set("by snapshot")),
    }
  }
  /// §8: the state becomes durable, and the log is compacted up to the applied index.
  action compact(n: int): bool = {
    val c = nodes.get(n)
    all {
      c.base < c.state.applied,
      nodes' = nodes.set(n, { ...c, durable: c.state, base: c.state.applied }),
      did("compact", n, 0, Set()),
    }
  }
  /// §13: a restart loses everything that is not durable, so the state may lag behind the log.
  action restart(n: int): bool = {
    val c = nodes.get(n)
    all {
      nodes' = nodes.set(n, { ...c, leads: false, state: c.durable, commit: c.durable.applied,
        flag: on(FlagAtStart) and c.durable.cutover != 0, closed: false, inflight: 0,
        program: Idle, queue: [], inbox: [], phantom: false,
        unseen: if (on(ScansAtStart)) 0 else c.log.length() }),
      did("restart", n, 0, if (c.durable.cutover != c.state.cutover) Set("state behind marker") else Set()),
    }
  }

  /// §9: the intake and the barrier admit a write, which then counts as in flight.
  action admit(n: int): bool = {
    val c = nodes.get(n)
    all {
      isOpen(c), not(c.closed) or not(on(BarrierCloses)), c.queue.length() < 2,
      nodes' = nodes.set(n, { ...c, queue: c.queue.append(c.term), inflight: c.inflight + 1 }),
      did("admit", n, 0, Set()),
    }
  }
  /// §9: the batch reads the wrap flag.
  action batch(n: int): bool = {
    val c = nodes.get(n)
    all {
      c.queue.length() > 0, c.inbox.length() < 3,
      nodes' = nodes.set(n, { ...c, queue: c.queue.tail(),
        inbox: c.inbox.append(entry(User, c.queue.head(), 0, c.flag)) }),
      did("batch", n, 0, Set()),
    }
  }
  /// §18: a rotation, which passes the barrier and reads the flag when it is proposed.
  action rotate(n: int): bool = {
    val c = nodes.get(n)
    all {
      on(Rotations), isOpen(c), c.state.key == 0, c.inbox.length() < 3,
      c.inbox.concat(c.log).indices().forall(i => c.inbox.concat(c.log)[i].kind != Rotation),
      nodes' = nodes.set(n, { ...c, inbox: c.inbox.append(entry(Rotation, c.term, 1, c.flag)) }),
      did("rotate", n, 0, Set()),
    }
  }
  /// §10: the engine checks the intake, the term and the guard, then appends or refuses one proposal.
  action accept(n: int): bool = {
    val c = nodes.get(n)
    all {
      c.inbox.length() > 0, c.log.length() < LENGTH_MAX,
      val e = c.inbox.head()
      val m = { ...c, inbox: c.inbox.tail() }
      val inTerm = isOpen(c) and (e.term == c.term or not(on(TermBinding)))
      val guarded = if (e.kind == Marker) on(OneMarker) else on(AppendGuard)
      val taken = inTerm and (not(guarded) or e.sealed == counts(c))
      val settles = e.kind == User and c.leads and e.term == c.term and c.inflight > 0
      val after = if (taken) { ...m, log: c.log.append({ ...e, term: c.term }) }
                  else { ...m, inflight: if (settles) c.inflight - 1 else c.inflight }
      val told = if (e.kind != Marker) after
        else if (not(taken)) refused(after)
        else if (not(on(NotBeforeApplied))) released(after)
        else { ...after, program: Waiting({ term: c.term, index: c.log.length() + 1 }) }
      all {
        nodes' = nodes.set(n, { ...told,
          flag: told.flag or (taken and e.kind == Marker and not(on(FlagAtApply))) }),
        did("accept", n, 0,
          if (not(taken) and inTerm) Set("guard refused") else if (taken and e.sealed) Set("sealed") else Set()),
      }
    }
  }
  /// §11: applies one committed entry. The flag and the cutover index become visible together.
  action apply(n: int): bool = {
    val c = nodes.get(n)
    val i = c.state.applied + 1
    all {
      i <= c.commit,
      val e = c.log[i - 1]
      val own = c.leads and e.term == c.term
      val settled = if (own and e.kind == User and c.inflight > 0) c.inflight - 1 else c.inflight
      val stale = e.kind == Marker and e.key != c.state.key
      val cuts = e.kind == Marker and not(stale) and (c.state.cutover == 0 or not(on(FirstCuts)))
      val s = { applied: i, key: if (e.kind == Rotation) e.key else c.state.key,
                cutover: if (cuts) i else c.state.cutover }
      val flag = c.flag or (cuts and (c.leads or on(FlagOnAll))) or (stale and not(on(StaleIsNoop)))
      val m = { ...c, state: s, inflight: settled, flag: flag }
      val isRun = match c.program { | Waiting(w) => w.index == i and w.term == e.term | _ => false }
      val opens = isRun and (if (stale) on(OpensStale) else on(OpensApplied))
      all {
        nodes' = nodes.set(n, if (opens) released(m) else m),
        did("apply", n, 0, if (stale) Set("stale") else if (not(cuts)) Set() else
          Set("cut over")
            .union(if (seen.contains("truncated")) Set("after truncated") else Set())
            .union(if (seen.contains("stale")) Set("after stale") else Set())),
      }
    }
  }

  /// §12: preflight, then step 1: close the barrier.
  action begin(n: int): bool = {
    val c = nodes.get(n)
    all {
      isOpen(c), c.program == Idle or not(on(SingleFlight)),
      c.state.cutover == 0 or not(on(OneMarker)), not(counts(c)) or not(on(OneMarker)),
      nodes' = nodes.set(n, { ...c, closed: true,
        program: Draining({ term: c.term, key: c.state.key }) }),
      did("begin", n, 0, Set()),
    }
  }
  /// §12 steps 2 and 3: after the drain, the marker is proposed in plaintext and passes the barrier.
  /// If the term has changed since the preflight, the marker is refused and the barrier opens.
  action drained(n: int): bool = {
    val c = nodes.get(n)
    match c.program {
      | Draining(d) => all {
          c.inflight == 0 or not(on(Drain)), c.inbox.length() < 3,
          val isBound = c.term == d.term or not(on(DrainBound))
          val marker = entry(Marker, c.term, d.key, false)
          nodes' = nodes.set(n, if (not(isOpen(c)) or not(isBound)) refused(c)
            else { ...c, program: Waiting({ term: c.term, index: 0 }),
              inbox: if (on(AdminPasses)) c.inbox.append(marker) else c.inbox }),
          did("drained", n, 0, Set()),
        }
      | _ => all { false, nodes' = nodes, did("drained", n, 0, Set()) }
    }
  }
  /// §12 step 2: the drain times out. No marker was proposed, so the barrier opens.
  action drainTimesOut(n: int): bool = all {
    match nodes.get(n).program { | Draining(d) => true | _ => false },
    nodes' = nodes.set(n, if (on(OpensTimedOut)) released(nodes.get(n))
      else { ...nodes.get(n), program: Idle }),
    did("drainTimesOut", n, 0, Set("drain timed out")),
  }
  /// Only with a rule off: the barrier opens on a caller's time-out, or when a poll finds that
  /// the node does not lead.
  action opensEarly(n: int): bool = {
    val c = nodes.get(n)
    val waits = match c.program { | Waiting(w) => true | _ => false }
    all {
      waits, not(on(TimeoutKeepsShut)) or (not(on(BoundToTerm)) and not(c.leads)),
      nodes' = nodes.set(n, released(c)),
      did("opensEarly", n, 0, Set()),
    }
  }

  /// A step that changes no node, so that no trace ends early.
  action pause = all { nodes' = nodes, did("pause", 0, 0, Set()) }

  action play(m: Move): bool = any {
    all { m.name == "elect", elect(m.node, m.peer) },
    all { m.name == "replicate", replicate(m.node, m.peer) },
    all { m.name == "acknowledge", acknowledge(m.node, m.peer) },
    all { m.name == "snapshot", snapshot(m.node, m.peer) },
    all { m.name == "compact", compact(m.node) },
    all { m.name == "restart", restart(m.node) },
    all { m.name == "admit", admit(m.node) },
    all { m.name == "batch", batch(m.node) },
    all { m.name == "accept", accept(m.node) },
    all { m.name == "apply", apply(m.node) },
    all { m.name == "begin", begin(m.node) },
    all { m.name == "drained", drained(m.node) },
  }
  action step = if (steps < PREFIX.length()) play(PREFIX[steps]) else chance

  /// `dice` makes elections, restarts and time-outs rare, so that a cutover can complete.
  action chance = {
    nondet dice = 1.to(100).oneOf()
    nondet n = NODES.oneOf()
    nondet p = NODES.exclude(Set(n)).oneOf()
    val leaders = NODES.filter(x => nodes.get(x).leads)
    nondet leader = (if (leaders == Set()) NODES else leaders).oneOf()
    nondet follower = NODES.exclude(Set(leader)).oneOf()
    if (leaders == Set() or dice <= 5) any { elect(n, p), pause }
    else if (dice <= 8) restart(n)
    else if (dice <= 18) any { compact(n), compact(leader), pause }
    else if (dice <= 20) any { drainTimesOut(n), pause }
    else any {
      apply(n), apply(leader), accept(n), accept(leader), replicate(leader, follower),
      replicate(leader, follower), acknowledge(leader, follower), acknowledge(leader, follower),
      snapshot(leader, follower), admit(leader), batch(n), rotate(leader), begin(leader),
      begin(leader), drained(leader), drained(n), opensEarly(n), pause,
    }
  }

  // --- Invariants (§19) ---
  val I1_oneLeader = NODES.forall(a => NODES.forall(b =>
    a == b or not(nodes.get(a).leads and nodes.get(b).leads and nodes.get(a).term == nodes.get(b).term)))
  val I3_committedStays = NODES.forall(a => NODES.forall(b =>
    val m = nodes.get(a)
    val o = nodes.get(b)
    m.log.indices().forall(i => i >= m.commit or i >= o.commit or m.log[i] == o.log[i])))
  val I6_equalState = NODES.forall(n =>
    val s = nodes.get(n).state
    s.cutover == effective(nodes.get(n).log.slice(0, s.applied)))
  val I7_noPlainAbove = NODES.forall(n =>
    val log = nodes.get(n).log
    val m = effective(log)
    log.indices().forall(i => m == 0 or i + 1 <= m or not(isNormal(log[i])) or log[i].sealed))
  val I8_noSealedBelow = NODES.forall(n =>
    val log = nodes.get(n).log
    val m = effective(log)
    log.indices().forall(i => not(log[i].sealed) or (m != 0 and i + 1 > m)))
  val flagIsCutover = NODES.forall(n => nodes.get(n).flag == (nodes.get(n).state.cutover != 0))
  /// §11: a replica that reads an applied entry again decides correctly whether it is sealed.
  pure def readsSealed(cutover: int, i: int): bool = and {
    cutover != 0 or not(on(ZeroIsNone)),
    i > cutover or (i == cutover and not(on(StrictlyAbove))),
  }
  val readsRight = NODES.forall(n =>
    val c = nodes.get(n)
    c.log.indices().forall(i => i < c.base or i >= c.state.applied or not(isNormal(c.log[i]))
      or readsSealed(c.state.cutover, i + 1) == c.log[i].sealed))
  /// I11: a closed barrier has a pending event that will open it.
  val I11_opens = NODES.forall(n =>
    val c = nodes.get(n)
    not(c.closed) or match c.program {
      | Idle => false
      | Draining(d) => true
      | Waiting(w) =>
          if (w.index == 0) c.inbox.indices().exists(i => c.inbox[i].kind == Marker)
          else or {
            c.leads and c.term == w.term and c.state.applied < w.index,
            c.state.applied < w.index and w.index <= c.log.length() and c.log[w.index - 1].term == w.term,
            not(on(BoundToTerm)) and not(c.leads),
          }
    })
  /// I11: a drain waits only for writes that are still pending.
  val I11_drainEnds = NODES.forall(n =>
    val c = nodes.get(n)
    match c.program {
      | Draining(d) =>
          val isComing = c.inbox.concat(c.log.slice(c.state.applied, c.log.length()))
            .select(e => e.kind == User and e.term == c.term)
          c.inflight <= isComing.length() + c.queue.select(t => t == c.term).length()
      | _ => true
    })
  /// I11: a ready leader with no pending marker accepts writes.
  val I11_writesFlow = NODES.forall(n =>
    val c = nodes.get(n)
    not(isOpen(c)) or markersAbove(c, c.state.applied) != Set() or c.flag == counts(c))
  val safety = and { I1_oneLeader, I3_committedStays, I6_equalState, I7_noPlainAbove,
    I8_noSealedBelow, flagIsCutover, readsRight, I11_opens, I11_drainEnds,
    I11_writesFlow }

  // --- Witnesses ---
  val markerCommitted = seen.contains("committed")
  val crossedByLeaderChange = seen.contains("crossed")
  val appliedAsStale = seen.contains("stale")
  val cutOver = seen.contains("cut over")
  val markerTruncated = seen.contains("truncated")
  val sealedAppended = seen.contains("sealed")
  val guardRefused = seen.contains("guard refused")
  val crossedBySnapshot = seen.contains("by snapshot")
  val crossedBySnapshotAtMarker = seen.contains("snapshot at marker")
  val stateBehindMarker = seen.contains("state behind marker")
  val cutOverAfterTruncated = seen.contains("after truncated")
  val cutOverAfterStale = seen.contains("after stale")
}

module safe { import rules.*
  import cutover(OFF = Set(), PREFIX = []).*
}

/// Without the guard and rotations, the barrier, noop gate, release rule and drain keep the invariants.
module safeSecondLine { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations), PREFIX = []).*
}

/// The append guard alone keeps I7 and I8, even if the rules that back it up are off.
module safeGuardAlone { import rules.*
  import cutover(OFF = Set(NoopGate, TermBinding, SingleFlight, BarrierCloses, Drain, TimeoutKeepsShut,
    NotBeforeApplied), PREFIX = []).*
}

/// DrainBound has no gap variant. A barrier that stays closed across terms admits no write, earlier writes
/// are refused (TermBinding), and the marker still names the DEK of the preflight. The rule protects the
/// preflight's capability check of the members, which is not modelled.
module safeDrainUnbound { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, DrainBound), PREFIX = DRAINS_TWO_TERMS).*
}

module safeDrainUnboundGuarded { import rules.*
  import cutover(OFF = Set(DrainBound), PREFIX = DRAINS_TWO_TERMS).*
}

/// These variants make the listed moves of the gap variants with the rule on. The moves alone break nothing.
module safeWaitsTwoTerms { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations), PREFIX = WAITS_TWO_TERMS).*
}

module safeStartedAnew { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations), PREFIX = STARTED_ANEW).*
}

module safeFollowerLeads { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations), PREFIX = FOLLOWER_LEADS).*
}

module safeSnapshotLeads { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations), PREFIX = SNAPSHOT_LEADS).*
}

module safeTruncated { import rules.*
  import cutover(OFF = Set(), PREFIX = TRUNCATED).*
}

module gapGuardOff { import rules.*
  import cutover(OFF = Set(AppendGuard), PREFIX = []).*
  val mustBreak = I7_noPlainAbove
}

module gapNoopGate { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, NoopGate), PREFIX = []).*
  val mustBreak = I7_noPlainAbove
}

module gapTermBinding { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, TermBinding), PREFIX = WAITS_TWO_TERMS).*
  val mustBreak = I7_noPlainAbove
}

module gapSecondRun { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, SingleFlight), PREFIX = []).*
  val mustBreak = I7_noPlainAbove
}

module gapBarrierLetsUsersIn { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, BarrierCloses), PREFIX = []).*
  val mustBreak = I7_noPlainAbove
}

module gapDrain { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, Drain), PREFIX = []).*
  val mustBreak = I7_noPlainAbove
}

module gapTimeoutOpens { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, TimeoutKeepsShut), PREFIX = []).*
  val mustBreak = I7_noPlainAbove
}

module gapOpensBeforeApplied { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, NotBeforeApplied), PREFIX = []).*
  val mustBreak = I7_noPlainAbove
}

module gapFlagAtAppend { import rules.*
  import cutover(OFF = Set(AppendGuard, FlagAtApply), PREFIX = []).*
  val mustBreak = I8_noSealedBelow
}

module gapFlagAtAppendGuarded { import rules.*
  import cutover(OFF = Set(FlagAtApply), PREFIX = []).*
  val mustBreak = I11_writesFlow
}

module gapFlagOnLeaderOnly { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, FlagOnAll), PREFIX = FOLLOWER_LEADS).*
  val mustBreak = I7_noPlainAbove
}

module gapFlagOnLeaderOnlyGuarded { import rules.*
  import cutover(OFF = Set(FlagOnAll), PREFIX = FOLLOWER_LEADS).*
  val mustBreak = I11_writesFlow
}

module gapFlagNotAtStart { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, FlagAtStart), PREFIX = STARTED_ANEW).*
  val mustBreak = I7_noPlainAbove
}

module gapFlagNotAtStartGuarded { import rules.*
  import cutover(OFF = Set(FlagAtStart), PREFIX = STARTED_ANEW).*
  val mustBreak = I11_writesFlow
}

module gapFlagNotBySnapshot { import rules.*
  import cutover(OFF = Set(AppendGuard, Rotations, FlagBySnapshot), PREFIX = SNAPSHOT_LEADS).*
  val mustBreak = I7_noPlainAbove
}

module gapFlagNotBySnapshotGuarded { import rules.*
  import cutover(OFF = Set(FlagBySnapshot), PREFIX = SNAPSHOT_LEADS).*
  val mustBreak = I11_writesFlow
}

module gapStaleFlips { import rules.*
  import cutover(OFF = Set(AppendGuard, StaleIsNoop), PREFIX = []).*
  val mustBreak = I8_noSealedBelow
}

module gapStaleFlipsGuarded { import rules.*
  import cutover(OFF = Set(StaleIsNoop), PREFIX = []).*
  val mustBreak = I11_writesFlow
}

module gapSecondMarker { import rules.*
  import cutover(OFF = Set(OneMarker), PREFIX = []).*
  val mustBreak = I7_noPlainAbove
}

module gapSecondMarkerCuts { import rules.*
  import cutover(OFF = Set(OneMarker, FirstCuts), PREFIX = []).*
  val mustBreak = I6_equalState
}

module gapFlightOutlivesTerm { import rules.*
  import cutover(OFF = Set(TermEndsFlight), PREFIX = []).*
  val mustBreak = I11_drainEnds
}

module gapAdminGated { import rules.*
  import cutover(OFF = Set(AdminPasses), PREFIX = []).*
  val mustBreak = I11_opens
}

module gapAppliedNotOpened { import rules.*
  import cutover(OFF = Set(OpensApplied), PREFIX = []).*
  val mustBreak = I11_opens
}

module gapTimedOutNotOpened { import rules.*
  import cutover(OFF = Set(OpensTimedOut), PREFIX = []).*
  val mustBreak = I11_opens
}

module gapRefusedNotOpened { import rules.*
  import cutover(OFF = Set(OpensRefused), PREFIX = []).*
  val mustBreak = I11_opens
}

module gapStaleNotOpened { import rules.*
  import cutover(OFF = Set(OpensStale), PREFIX = []).*
  val mustBreak = I11_opens
}

module gapTermLeftNotOpened { import rules.*
  import cutover(OFF = Set(OpensTermLeft), PREFIX = []).*
  val mustBreak = I11_opens
}

module gapTermLeftUnbound { import rules.*
  import cutover(OFF = Set(BoundToTerm), PREFIX = []).*
  val mustBreak = I11_opens
}

module gapTruncatedCounts { import rules.*
  import cutover(OFF = Set(ForgetsTruncated), PREFIX = TRUNCATED).*
  val mustBreak = I11_writesFlow
}

module gapCompactedForgotten { import rules.*
  import cutover(OFF = Set(CountsCompacted), PREFIX = []).*
  val mustBreak = I11_writesFlow
}

module gapNotScannedAtStart { import rules.*
  import cutover(OFF = Set(ScansAtStart, NoopGate, Rotations), PREFIX = PROPOSED).*
  val mustBreak = I7_noPlainAbove
}

module gapMarkerReadAsSealed { import rules.*
  import cutover(OFF = Set(StrictlyAbove), PREFIX = []).*
  val mustBreak = readsRight
}

module gapZeroReadAsAll { import rules.*
  import cutover(OFF = Set(ZeroIsNone), PREFIX = []).*
  val mustBreak = readsRight
}

module gapSnapshotWithoutCutover { import rules.*
  import cutover(OFF = Set(SnapshotCutover), PREFIX = []).*
  val mustBreak = I6_equalState
}
