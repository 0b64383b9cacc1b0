/** The events of nodes, the cluster, GC, the scrub and credentials. */
import { abbreviate, plural } from '../../base/index.ts';
import type { LostOwner } from '../../cluster/history-messages.ts';
import type { RegistryChange, Token, VolumeRecord } from '../../registry/index.ts';
import { formatSize } from '../../terminal/sizes.ts';
import type { Describers, Description } from './description.ts';
import { KEY_EVENTS } from './key-events.ts';
import type { LostOwners } from './lost-owners.ts';
import { USER_EVENTS } from './user-events.ts';
import { isVisible } from './volume-events.ts';

const MAX_ERROR_CHARACTERS = 500;

export function describeElection(leader: string | null, term: number): Description {
  return {
    type: 'cluster.leader',
    message: `${leader ?? 'A node'} became the leader in term ${term}`,
    nodes: leader === null ? [] : [leader],
    details: { leader, term },
  };
}

export function describeVoters(voters: readonly string[], previous: readonly string[]): Description {
  const added = voters.filter((name) => !previous.includes(name));
  const dropped = previous.filter((name) => !voters.includes(name));
  const changes = [
    ...(added.length > 0 ? [`${added.join(', ')} gained a vote`] : []),
    ...(dropped.length > 0 ? [`${dropped.join(', ')} lost a vote`] : []),
  ];
  return {
    type: 'cluster.voters',
    message: `${changes.join(', and ')}; the cluster has ${plural(voters.length, 'voter')}`,
    nodes: [...added, ...dropped],
    details: { voters: voters.join(' ') },
  };
}

/** Records the ownerships that a command has ended, and returns the visible volumes among them. */
function recordLosses(changes: readonly RegistryChange[], cause: LostOwner['cause'], lostOwners: LostOwners) {
  const volumes: VolumeRecord[] = [];
  for (const change of changes) {
    if (change.kind !== 'volume' || change.volume.owner !== null || !isVisible(change.volume)) continue;
    const owner = change.previous?.owner;
    if (owner == null) continue;
    lostOwners.add({ id: change.volume.id, ...owner, cause });
    volumes.push(change.volume);
  }
  return volumes;
}

function nodeEvent(type: Description['type'], node: string, sentence: string, volumes: VolumeRecord[]): Description {
  const loss = volumes.length === 0 ? '' : `, and it lost the ownership of ${plural(volumes.length, 'volume')}`;
  return { type, message: sentence + loss, nodes: [node], volumes, details: { volumeCount: volumes.length } };
}

const NODE_EVENTS = {
  redeem: ({ command: { name }, before }) =>
    before.node === null ? { type: 'node.joined', message: `${name} joined the cluster`, nodes: [name] } : null,
  startNode: ({ command: { name, version }, changes, before }, { lostOwners }) => {
    const previous = before.node?.version ?? version;
    const change = previous === version ? '' : ` (previously ${previous})`;
    const sentence = `${name} started with version ${version}${change}`;
    const event = nodeEvent('node.started', name, sentence, recordLosses(changes, 'restarted', lostOwners));
    return { ...event, details: { ...event.details, version } };
  },
  placeNode: ({ command: { name, zone, voter } }) => ({
    type: 'node.placed',
    message: `${name} is in ${zone === null ? 'no zone' : `zone ${zone}`}, and ${voter ? 'may' : 'must not'} vote`,
    nodes: [name],
    details: { zone, voter },
  }),
  noteDrain: ({ command: { name } }) => ({
    type: 'node.drained',
    message: `${name} is drained until it restarts or is resumed`,
    nodes: [name],
    details: { maintenance: false },
  }),
  beginMaintenance: ({ command: { name } }) => ({
    type: 'node.drained',
    message: `${name} is in maintenance until it is resumed`,
    nodes: [name],
    details: { maintenance: true },
  }),
  resumeNode: ({ command: { name }, before }) =>
    before.node?.drained ? { type: 'node.resumed', message: `${name} was resumed`, nodes: [name] } : null,
  noteClients: null,
  noteWriters: null,
  signOut: null,
  recordHost: null,
  forgetNodes: null,
  expireNode: ({ command: { node }, changes }, { lostOwners }) =>
    nodeEvent(
      'node.failed',
      node,
      `${node} is down: its lease has expired`,
      recordLosses(changes, 'expired', lostOwners),
    ),
  reviveNode: ({ command: { node } }) => ({
    type: 'node.returned',
    message: `${node} is back after its lease had expired`,
    nodes: [node],
  }),
  removeNode: ({ command: { name }, changes }, { lostOwners }) =>
    nodeEvent(
      'node.removed',
      name,
      `${name} was removed from the cluster`,
      recordLosses(changes, 'removed', lostOwners),
    ),
  raiseLevel: ({ value: level, changes }) => {
    const volumes = changes.flatMap((change) => (change.kind === 'volume' ? change.volume : []));
    const exempted = volumes.length === 0 ? '' : `, with many writers for ${plural(volumes.length, 'volume')}`;
    const message = `The cluster was upgraded to feature level ${level}${exempted}`;
    return { type: 'cluster.upgraded', message, volumes, details: { level } };
  },
  recover: ({ command: { incarnation } }) => ({
    type: 'cluster.recovered',
    message: 'The cluster was recovered, and garbage collection is suspended until `archipelago gc adopt`',
    details: { incarnation },
  }),
  confirmRecovery: null,
} satisfies Partial<Describers>;

function freedText(bytes: number, objects: number): string {
  return objects === 0 ? 'nothing' : `${formatSize(bytes)} in ${plural(objects, 'object')}`;
}

const MAINTENANCE_EVENTS = {
  requestCollection: null,
  advanceCollection: null,
  beginCollection: ({ command: { node }, value: { cycle, position } }) => ({
    type: 'gc.started',
    message: `${node} ${position === undefined ? 'started' : 'resumed'} garbage collection cycle ${cycle}`,
    nodes: [node],
    details: { cycle },
    isRoutine: true,
  }),
  finishCollection: ({ command: { cycle, freedBytes, freedObjects, error }, value }) => {
    const event = { nodes: [value.last!.node], details: { cycle, freedBytes, freedObjects } };
    const subject = `Garbage collection cycle ${cycle}`;
    if (error?.code === 'cancelled') return { ...event, type: 'gc.cancelled', message: `${subject} was cancelled` };
    if (error !== null) {
      const message = `${subject} failed: ${abbreviate(error.message, MAX_ERROR_CHARACTERS)}`;
      return { ...event, type: 'gc.failed', message };
    }
    const message = `${subject} freed ${freedText(freedBytes, freedObjects)}`;
    return { ...event, type: 'gc.finished', message, isRoutine: freedObjects === 0 };
  },
  finishRemovals: ({ command: { ids, outcome, node, freedBytes, freedObjects }, value: { cycle } }) => {
    const event = { nodes: [node], details: { cycle, freedBytes, freedObjects } };
    const subject = `Garbage collection after ${plural(ids.length, 'removal')}`;
    if (outcome === 'cancelled') return { ...event, type: 'gc.cancelled', message: `${subject} was cancelled` };
    if (outcome === 'failed') return { ...event, type: 'gc.failed', message: `${subject} failed; a full scan follows` };
    const message = `${subject} freed ${freedText(freedBytes, freedObjects)}`;
    return { ...event, type: 'gc.finished', message, isRoutine: true };
  },
  failRemovals: ({ command: { node, removals, error } }) => {
    const cause = abbreviate(error.message, MAX_ERROR_CHARACTERS);
    const message = `Garbage collection after ${plural(removals, 'removal')} failed: ${cause}`;
    return { type: 'gc.failed', message, nodes: [node] };
  },
  endAdoption: () => ({ type: 'gc.resumed', message: 'Adoption has ended, and garbage collection is enabled again' }),
  beginScrub: ({ value: run, before }) =>
    run === before.scrub.run ? null : { type: 'scrub.started', message: `Scrub ${run} started`, details: { run } },
  recordScrub: ({ command: { run, error }, before }) => {
    if (error === null || before.scrub.running?.error) return null;
    const message = `Scrub ${run} is stalled: ${abbreviate(error.message, MAX_ERROR_CHARACTERS)}`;
    return { type: 'scrub.stalled', message, details: { run } };
  },
  finishScrub: ({ command: { run, findings } }) => {
    const { bytes, damagedCount } = findings;
    const outcome = damagedCount === 0 ? 'no damage' : plural(damagedCount, 'damaged item');
    return {
      type: damagedCount === 0 ? 'scrub.finished' : 'scrub.damaged',
      message: `Scrub ${run} verified ${formatSize(bytes)} and found ${outcome}`,
      details: { run, bytes, damagedCount },
    };
  },
  recordDamage: ({ value: { length: blocks } }) =>
    blocks === 0
      ? null
      : {
          type: 'scrub.blocksDamaged',
          message: `Damage was found in ${plural(blocks, 'block')}`,
          details: { blocks },
        },
  keepDamage: null,
  recordHealing: ({ value: { length: blocks } }) =>
    blocks === 0
      ? null
      : {
          type: 'scrub.blocksHealed',
          message: `Damage was healed in ${plural(blocks, 'block')}`,
          details: { blocks },
        },
  dropCaches: () => ({ type: 'cluster.cachesDropped', message: 'The read caches were dropped', details: {} }),
  cancelScrub: ({ command: { run } }) => ({
    type: 'scrub.cancelled',
    message: `Scrub ${run} was cancelled`,
    details: { run },
  }),
} satisfies Partial<Describers>;

const userEvent =
  (type: Description['type'], predicate: string) =>
  ({ value: { account, name } }: { value: { account: string; name: string } }): Description => ({
    type,
    message: `User ${account}:${name} ${predicate}`,
    details: { account, user: name },
  });

const tokenEvent =
  (type: Description['type'], predicate: string) =>
  ({ value: { name, role, buckets, mayPublish } }: { value: Token }): Description => {
    const paths = buckets?.map(({ account, bucket }) => `/${account}/${bucket}`);
    const rights = paths ? ` and ${plural(paths.length, 'bucket')}` : '';
    const details = { name, role, ...(paths && { buckets: paths, mayPublish: mayPublish === true }) };
    return { type, message: `Token ${name} with the role ${role}${rights} ${predicate}`, details };
  };

const CREDENTIAL_EVENTS = {
  createToken: tokenEvent('token.created', 'was created'),
  removeToken: tokenEvent('token.removed', 'was revoked'),
  addUser: userEvent('user.created', 'was created'),
  changeKey: userEvent('user.keyChanged', 'got a new key'),
  removeUser: userEvent('user.removed', 'was removed'),
  rotateSecret: () => ({ type: 'cluster.secretRotated', message: 'The secret that signs Swift tokens was rotated' }),
  setS3Secret: ({ value: { rotated } }) =>
    rotated ? { type: 'cluster.secretRotated', message: 'The secret of all S3 keys was rotated' } : null,
  invite: ({ value: { id } }) => ({
    type: 'invitation.created',
    message: `Invitation ${id} was created`,
    details: { invitation: id },
  }),
  revokeInvitation: ({ value: { id } }) => ({
    type: 'invitation.revoked',
    message: `Invitation ${id} was revoked`,
    details: { invitation: id },
  }),
} satisfies Partial<Describers>;

export const CLUSTER_EVENTS = {
  ...NODE_EVENTS,
  ...MAINTENANCE_EVENTS,
  ...CREDENTIAL_EVENTS,
  ...KEY_EVENTS,
  ...USER_EVENTS,
};
