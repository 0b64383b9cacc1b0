/**
 * The liveness check after the faults end: all members must converge, and a proposal and a read must succeed on every
 * voter.
 */
import type { RaftNode } from '../../../src/raft/index.ts';
import { Stuck } from '../scenario.ts';
import { encodeWrite } from './registers.ts';
import type { Member, RaftSimulation } from './simulation.ts';

const CONVERGENCE_MS = 30_000;
/** The operation ids and the register of the final proposals, which no client uses. */
const LAST_OPERATIONS = 1_000_000;
const LAST_REGISTER = 100;

/** Throws `Stuck`, or any violation found in the meantime. */
export async function converge(sim: RaftSimulation): Promise<void> {
  await agreement(sim);
  const answers: Promise<unknown>[] = [];
  for (const id of leaderOf(sim)?.status().voters ?? []) {
    const { node } = sim.member(id) as Member;
    const command = encodeWrite(LAST_OPERATIONS + answers.length, LAST_REGISTER);
    answers.push(node.propose(command, { timeoutMs: CONVERGENCE_MS }), node.readBarrier());
  }
  let outcome = 'pending' as Error | 'pending' | 'all';
  Promise.all(answers).then(
    () => {
      outcome = 'all';
    },
    (error: unknown) => {
      outcome = new Stuck(`a proposal or read after healing fails: ${String(error)}; ${describe(sim)}`);
    },
  );
  const lastMs = sim.scheduler.nowMs + CONVERGENCE_MS;
  while (outcome === 'pending' && sim.scheduler.nowMs < lastMs) await sim.pass(50);
  if (outcome !== 'all')
    throw outcome === 'pending' ? new Stuck(`proposals after healing get no response: ${describe(sim)}`) : outcome;
  await agreement(sim);
}

async function agreement(sim: RaftSimulation): Promise<void> {
  const endMs = sim.scheduler.nowMs + CONVERGENCE_MS;
  while (!hasConverged(sim)) {
    if (sim.scheduler.nowMs >= endMs)
      throw new Stuck(`no agreement ${CONVERGENCE_MS} ms after healing: ${describe(sim)}`);
    await sim.pass(100);
  }
}

function leaderOf(sim: RaftSimulation): RaftNode | null {
  let leader: RaftNode | null = null;
  let term = -1;
  for (const id of sim.ids) {
    const node = sim.member(id)?.node;
    const status = node?.status();
    if (node === undefined || status?.role !== 'leader' || status.term <= term) continue;
    leader = node;
    term = status.term;
  }
  return leader;
}

function hasConverged(sim: RaftSimulation): boolean {
  const leader = leaderOf(sim);
  if (leader === null) return false;
  const { term, leader: id, commitIndex, voters, learners } = leader.status();
  const { membershipSettled, lastIndex } = leader.coreStatus();
  if (!membershipSettled || lastIndex !== commitIndex) return false;
  return [...voters, ...learners].every((member) => {
    const status = sim.member(member)?.node.status();
    return status?.term === term && status.leader === id && status.appliedIndex === commitIndex;
  });
}

function describe(sim: RaftSimulation): string {
  return sim.ids
    .map((id) => {
      const status = sim.member(id)?.node.status();
      return status === undefined
        ? `${id} down`
        : `${id} ${status.role} t${status.term} →${status.leader} c${status.commitIndex} a${status.appliedIndex}`;
    })
    .join('; ');
}
