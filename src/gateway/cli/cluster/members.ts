/** `archipelago cluster invite`, `invitations`, `revoke`, `join`, `remove`, `transfer-leader` and `upgrade`. */
import { type Command, Option } from 'commander';
import type { ClusterView, Output } from '../../../api/admin.ts';
import type { AdminRequest } from '../../../api/client/client.ts';
import { type CliHandlers, type PlacementOptions, placementOf } from '../../../api/host/commands.ts';
import { describeExcludedMembers } from '../../../api/text/excluded-members.ts';
import { describeExempted, describeUpgradePlan } from '../../../api/text/many-writers.ts';
import { unprotectedPortWarnings } from '../../../api/text/unprotected-ports.ts';
import { describeWriteLog } from '../../../api/text/write-log.ts';
import {
  ArchipelagoError,
  HOST_DIRECTORY,
  hostPaths,
  installation,
  serviceNodes,
  supports,
} from '../../../base/index.ts';
import { table, warn } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { displayTime } from '../../../terminal/times.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { parseDuration } from '../options/durations.ts';
import { checkedName } from '../options/volume-names.ts';
import { removeEach } from '../removals.ts';
import { upgradeReport } from '../views.ts';
import { outputFor } from './handler-output.ts';
import {
  type DiskCacheFlags,
  diskCacheOf,
  diskCacheOptions,
  type GatewayFlags,
  gatewayOf,
  gatewayOptions,
  type ServiceFlags,
  serviceOf,
  serviceOptions,
  zoneOption,
} from './host-setup.ts';

export function addMemberCommands(cluster: Command, session: CliSession, handlers: CliHandlers): void {
  addInvitations(cluster, session);
  addJoin(cluster, session, handlers);
  addLeaf<{ force?: true }>(cluster, session, {
    usage: 'remove <node>',
    summary: 'Permanently remove a node from the cluster',
    details:
      'A running node must have no attached clients, and is drained first. To replace a failed node, join ' +
      "the new node first, then remove the failed one. A removed node's name cannot be reused.",
    options: [new Option('--force', 'remove a failed node; the volumes that it owns are recovered as after a crash')],
    examples: ['cluster remove n4', 'cluster remove n2 --force'],
    async run({ args, options, api }) {
      const view = await api('removeNode', { node: args[0]!, query: { force: options.force } });
      warn(view.warnings);
      return { json: view, text: removalText(view) };
    },
  });
  addUpgrade(cluster, session);
  addLeaf(cluster, session, {
    usage: 'transfer-leader <node>',
    summary: 'Transfer Raft leadership to another voter',
    details: 'Volume ownership does not change.',
    examples: ['cluster transfer-leader n2'],
    async run({ args, api }) {
      const view = await api('transferLeader', { body: { to: args[0]! } });
      const text =
        view.from === view.to
          ? `${view.to} is already the leader, term ${view.term}.`
          : `${view.to} is now the leader, term ${view.term}.`;
      return { json: view, text };
    },
  });
}

function addUpgrade(cluster: Command, session: CliSession): void {
  addLeaf<{ finish?: true; manyWriters?: string[]; allowPlain?: true }>(cluster, session, {
    usage: 'upgrade',
    summary: 'Show the progress of a rolling upgrade, or finish it',
    details:
      'Upgrade and restart one node at a time. ' +
      'Nodes of two consecutive versions work together, and the cluster can be downgraded until you run --finish. ' +
      'The command first lists the admin ports without TLS, which serve only readers from feature level 8 on. ' +
      'From that level a volume has one writer. The command lists the volumes with several attached clients that ' +
      'have written, and --finish allows many writers for them. In an encrypted cluster, --finish is refused while a ' +
      'schedule has a plain target, unless you pass --allow-plain. A share with an account then reaches only its ' +
      'admins, and the command lists the members who lose access.',
    options: [
      new Option('--finish', 'raise the feature level to enable new features; this cannot be undone'),
      new Option('--many-writers <volume...>', 'with --finish, also allow many writers for these volumes'),
      new Option('--allow-plain', 'with --finish, let the schedules of an encrypted cluster keep their plain targets'),
    ],
    examples: ['cluster upgrade', 'cluster upgrade --finish', 'cluster upgrade --finish --many-writers ocfs2 gfs2'],
    async run({ options, api }) {
      if (options.finish === true) {
        const manyWriters = options.manyWriters?.map((name) => checkedName(name));
        const { allowPlain } = options;
        const view = await api('finishUpgrade', manyWriters || allowPlain ? { body: { manyWriters, allowPlain } } : {});
        warn(view.warnings);
        const result = `The cluster is at feature level ${view.level}. It can no longer be downgraded.`;
        const lines = [result, ...describeExempted(view.manyWriters), ...describeExcludedMembers(view.excludedMembers)];
        return { json: view, text: lines.map((line) => visible(line)).join('\n') };
      }
      if (options.manyWriters !== undefined)
        throw new ArchipelagoError('invalid-argument', '--many-writers needs --finish');
      if (options.allowPlain) throw new ArchipelagoError('invalid-argument', '--allow-plain needs --finish');
      const [view, diagnostics] = await Promise.all([api('clusterStatus'), api('diagnostics')]);
      const warnings = unprotectedPortWarnings(diagnostics);
      const plan = await requestPlan(api, view, warnings);
      warn(warnings);
      const nodes = view.nodes.map(({ name, up, version }) => ({ name, up, version }));
      return {
        json: { level: view.level, latestLevel: view.latestLevel, nodes, waitsFor: view.waitsFor, ...plan, warnings },
        text: upgradeReport(view) + (plan ? planText(plan) : ''),
      };
    },
  });
}

/** Returns null if the upgrade does not start the one-writer rule, or the request fails. */
async function requestPlan(api: AdminRequest, { level, latestLevel, waitsFor }: ClusterView, warnings: string[]) {
  if (waitsFor || supports(level, 'oneWriter') || !supports(latestLevel, 'oneWriter')) return null;
  return api('upgradePlan').catch((error: unknown) => {
    if (!(error instanceof ArchipelagoError)) throw error;
    warnings.push(`the volumes with several writers are unknown: ${error.message}`);
    return null;
  });
}

function planText(plan: Output<'upgradePlan'>): string {
  const lines = [...describeUpgradePlan(plan), 'Name any other shared disk with --many-writers.'];
  if (plan.plainSchedules !== undefined)
    lines.push(
      '',
      `The store is encrypted, but these schedules have plain targets: ${plan.plainSchedules.join(', ')}.`,
      'Give each an encrypted one with `schedule update`, or add --allow-plain to --finish.',
    );
  for (const paragraph of [describeExcludedMembers(plan.excludedMembers), describeWriteLog(plan, formatSize)])
    if (paragraph.length > 0) lines.push('', ...paragraph);
  return `\n\n${lines.map((line) => visible(line)).join('\n')}`;
}

function addInvitations(cluster: Command, session: CliSession): void {
  addLeaf<{ expires?: string }>(cluster, session, {
    usage: 'invite',
    summary: 'Create a join token for one new node',
    details:
      'The token is single-use and contains a secret: treat it like a password. It does not contain the ' +
      'key of an encrypted store: copy that to the new host first.',
    options: [new Option('--expires <time>', 'token lifetime, such as 30m, up to 7d (default: 1h)')],
    examples: [
      'archipelago cluster invite | archipelago cluster join - --name n4',
      'cluster invite --expires 10m --json',
    ],
    async run({ options, api, asJson }) {
      const expiresMs = options.expires === undefined ? null : parseDuration(options.expires, '--expires');
      const view = await api('invite', { body: { expiresMs } });
      // Standard output has only the token, so that it can be piped.
      if (!asJson) {
        const join = `archipelago cluster join - --name NAME ${joinOptionsHint()}`;
        process.stderr.write(
          `The token is valid for one use, until ${displayTime(view.expiresAt)}. ` +
            `On the new node, pass it on standard input to:\n  ${join}\n\n`,
        );
      }
      return { json: view, text: view.token };
    },
  });
  addLeaf(cluster, session, {
    usage: 'invitations',
    summary: 'List pending invitations',
    examples: ['cluster invitations', 'cluster invitations --json'],
    async run({ api }) {
      const open = await api('listInvitations');
      const rows = open.map(({ id, expiresAt }) => [id, displayTime(expiresAt)]);
      return { json: open, text: open.length === 0 ? 'No pending invitations.' : table(['ID', 'EXPIRES'], rows) };
    },
  });
  addLeaf(cluster, session, {
    usage: 'revoke <id...>',
    summary: 'Revoke an invitation',
    details:
      'Its token becomes invalid. A node that has already joined with it remains a member; ' +
      'use `cluster remove` to remove it.',
    examples: ['cluster revoke 3q2-7wYx01Zk'],
    run: (call) =>
      removeEach(call, async (id) => {
        const view = await call.api('revokeInvitation', { id });
        return { json: view, text: `Revoked invitation ${view.id}.` };
      }),
  });
}

function joinOptionsHint(): string {
  if (serviceNodes(hostPaths()).length === 0) return '--data DIR';
  return installation().kind === 'deb' ? '--listen ADDRESS' : `--listen ADDRESS --data ${HOST_DIRECTORY}`;
}

interface JoinFlags extends PlacementOptions, ServiceFlags, GatewayFlags, DiskCacheFlags {
  name: string;
  data?: string;
  listen?: string;
  dataListen?: string;
  storeDirectory?: string;
  keyFile?: string;
}

function addJoin(cluster: Command, session: CliSession, handlers: CliHandlers): void {
  addLeaf<JoinFlags>(cluster, session, {
    usage: 'join <token>',
    summary: 'Create a node and join it to a cluster with a token',
    details:
      'With the Debian package and without --data, this sets the node up as a systemd service, like `cluster ' +
      'init`, and waits until it is ready. Otherwise it only creates DIR/NAME with an identity and a node.toml; ' +
      'if DIR was created by `up`, the next `up` starts the node. Pass - to read the token from standard ' +
      'input: a token on the command line is visible to all local users.',
    options: [
      new Option(
        '--name <name>',
        'name of the new node; must never have been used in the cluster',
      ).makeOptionMandatory(),
      new Option(
        '--data <dir>',
        'cluster data directory (default: /srv/archipelago-data with the Debian package, otherwise ./archipelago-data)',
      ),
      new Option(
        '--listen <address>',
        'address at which other nodes reach this one: IP, IP:PORT or a multiaddr (default port: 7001); ' +
          'required if they are on other hosts',
      ),
      new Option('--data-listen <address>', "address of the node's data process (default: the next port)"),
      new Option(
        '--store-directory <dir>',
        "path of the cluster's `file` store on this host (default: the same as on the inviting node)",
      ),
      new Option(
        '--key-file <file>',
        'file with a key of the encrypted store on this host (default: the same path as on the inviting node)',
      ),
      ...diskCacheOptions(),
      zoneOption(),
      new Option('--no-voter', 'keep the node a Raft learner, so that it never votes or leads'),
      ...gatewayOptions(),
      ...serviceOptions(),
    ],
    examples: [
      'ssh 10.0.0.1 archipelago cluster invite | archipelago cluster join - --name n2 --listen 10.0.0.2',
      'cluster join - --name n4 --zone rack2 < token',
      'cluster join - --name n4 --data /var/lib/archipelago --listen /ip4/10.0.0.4/tcp/7001',
    ],
    local: true,
    async run({ args, options, asJson }) {
      const { name, data: directory = null, listen = null, dataListen = null, storeDirectory = null } = options;
      const { keyFile } = options;
      const node = { name, directory, listen, dataListen, storeDirectory, keyFile, objects: gatewayOf(options) };
      await handlers.join(
        { token: args[0]!, ...node, diskCache: diskCacheOf(options), ...placementOf(options), ...serviceOf(options) },
        outputFor(asJson),
      );
      return null;
    },
  });
}

function removalText({ node, voters, learners }: Output<'removeNode'>): string {
  const left = learners.length === 0 ? '' : `; learners: ${learners.join(', ')}`;
  const members = [...voters, ...learners];
  if (members.includes(node))
    return `Removed ${node}. The membership change completes as soon as enough of the other nodes are up.`;
  return (
    `Removed ${node}. Voters: ${voters.join(', ')}${left}.\nIts daemon stops automatically; ` +
    'you can then delete its directory.'
  );
}
