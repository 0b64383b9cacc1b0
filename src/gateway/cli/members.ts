/** `archipelago cluster invite`, `invitations`, `revoke`, `join`, `remove`, `transfer-leader` and `upgrade`. */
import { type Command, Option } from 'commander';
import type { ClusterView, InvitationView, MembersView, OpenInvitation, TransferView } from '../../api/admin.ts';
import { ArchipelagoError, HOST_DIRECTORY, hostPaths, installation, serviceNodes } from '../../base/index.ts';
import { table } from '../../terminal/output.ts';
import type { CliHandlers } from './cluster.ts';
import { parseDuration } from './durations.ts';
import { outputFor } from './handler-output.ts';
import {
  type GatewayFlags,
  gatewayOf,
  gatewayOptions,
  type ServiceFlags,
  serviceOf,
  serviceOptions,
} from './host-setup.ts';
import { addLeaf, type CliSession } from './leaf.ts';
import { upgradeReport } from './views.ts';

export function addMemberCommands(cluster: Command, session: CliSession, handlers: CliHandlers): void {
  addInvitations(cluster, session);
  addJoin(cluster, session, handlers);
  addLeaf<{ force?: true }>(cluster, session, {
    usage: 'remove <node>',
    summary: 'Remove a node for good',
    details:
      'One that answers is drained first, and has no clients by then. To replace a dead node, let a new one join first and remove the dead one ' +
      'then. Its name is never used again.',
    options: [new Option('--force', 'for a dead node: give up what it owns, which is recovered as after a crash')],
    examples: ['cluster remove n4', 'cluster remove n2 --force'],
    async run({ args, options, ask }) {
      const view = await ask<MembersView>(
        'DELETE',
        `/v1/nodes/${encodeURIComponent(args[0]!)}${options.force === true ? '?force=true' : ''}`,
      );
      return { json: view, text: removalText(view) };
    },
  });
  addUpgrade(cluster, session);
  addLeaf(cluster, session, {
    usage: 'transfer-leader <node>',
    summary: 'Make another voter the leader',
    details: 'Volumes stay where they are.',
    examples: ['cluster transfer-leader n2'],
    async run({ args, ask }) {
      const view = await ask<TransferView>('POST', '/v1/cluster/leader', { to: args[0]! });
      const text =
        view.from === view.to
          ? `${view.to} led already, term ${view.term}.`
          : `${view.to} leads now, term ${view.term}.`;
      return { json: view, text };
    },
  });
}

function addUpgrade(cluster: Command, session: CliSession): void {
  addLeaf<{ finish?: true }>(cluster, session, {
    usage: 'upgrade',
    summary: 'Show which nodes have the new version, or end an upgrade',
    details:
      'Replace the program of one node after the other, and restart each. Nodes of two versions in a row work together, and until --finish an older ' +
      'version can go on with the cluster.',
    options: [new Option('--finish', 'use what the new version brings; there is no way back then')],
    examples: ['cluster upgrade', 'cluster upgrade --finish'],
    async run({ options, ask }) {
      if (options.finish === true) {
        const view = await ask<{ level: number }>('POST', '/v1/cluster/upgrade').catch((error: unknown) => {
          // The path itself is not known there.
          throw error instanceof ArchipelagoError && error.code === 'not-found' ? olderNode() : error;
        });
        return {
          json: view,
          text: `The cluster is at feature level ${view.level}. There is no way back to an older version.`,
        };
      }
      const view = await ask<ClusterView>('GET', '/v1/cluster');
      if (view.level === undefined) throw olderNode();
      const nodes = view.nodes.map(({ name, up, version }) => ({ name, up, version }));
      return { json: { level: view.level, latestLevel: view.latestLevel, nodes }, text: upgradeReport(view) };
    },
  });
}

function olderNode(): ArchipelagoError {
  return new ArchipelagoError('conflict', 'the node that answers has an older version', {
    hint: 'upgrade it, or ask another one with --node NAME',
  });
}

function addInvitations(cluster: Command, session: CliSession): void {
  addLeaf<{ expires?: string }>(cluster, session, {
    usage: 'invite',
    summary: 'Print a token with which one more node may join',
    details: 'It is good once, and holds a secret: treat it as a password.',
    options: [new Option('--expires <time>', 'a number with s, m, h or d, up to 7d (default: 1h)')],
    examples: [
      'archipelago cluster invite | archipelago cluster join - --name n4',
      'cluster invite --expires 10m --json',
    ],
    async run({ options, ask, asJson }) {
      const expiresMs = options.expires === undefined ? null : parseDuration(options.expires, '--expires');
      const view = await ask<InvitationView>('POST', '/v1/invitations', { expiresMs });
      // Not on standard output, which holds the token alone: it is made to be handed on.
      if (!asJson) {
        const join = `archipelago cluster join - --name NAME ${joinOptionsHint()}`;
        process.stderr.write(
          `Good once, until ${view.expiresAt}. On the new node, with the token on standard input:\n  ${join}\n\n`,
        );
      }
      return { json: view, text: view.token };
    },
  });
  addLeaf(cluster, session, {
    usage: 'invitations',
    summary: 'List the invitations that can still be used',
    examples: ['cluster invitations', 'cluster invitations --json'],
    async run({ ask }) {
      const open = await ask<OpenInvitation[]>('GET', '/v1/invitations');
      const rows = open.map(({ id, expiresAt }) => [id, expiresAt]);
      return { json: open, text: open.length === 0 ? 'No invitation is open.' : table(['ID', 'EXPIRES'], rows) };
    },
  });
  addLeaf(cluster, session, {
    usage: 'revoke <id>',
    summary: 'Take an invitation back',
    details:
      'Its token is worth nothing from then on. A node that has joined with it stays; `cluster remove` removes one.',
    examples: ['cluster revoke 3q2-7wYx01Zk'],
    async run({ args, ask }) {
      const view = await ask<OpenInvitation>('DELETE', `/v1/invitations/${encodeURIComponent(args[0]!)}`);
      return { json: view, text: `Nobody can join with invitation ${view.id} any more.` };
    },
  });
}

function joinOptionsHint(): string {
  if (serviceNodes(hostPaths()).length === 0) return '--data DIR';
  return installation().kind === 'deb' ? '--listen ADDRESS' : `--listen ADDRESS --data ${HOST_DIRECTORY}`;
}

interface JoinFlags extends ServiceFlags, GatewayFlags {
  name: string;
  data?: string;
  listen?: string;
  dataListen?: string;
  storeDirectory?: string;
}

function addJoin(cluster: Command, session: CliSession, handlers: CliHandlers): void {
  addLeaf<JoinFlags>(cluster, session, {
    usage: 'join <token>',
    summary: 'Make a new node that is a member of the cluster of a token',
    details:
      'With the Debian package and without --data, it sets the node up as a service, as `cluster init` does, and returns when the node serves. ' +
      'Otherwise it only creates DIR/NAME with an identity and a node.toml; in the directory of a cluster made by `up`, the next `up` starts the node. ' +
      'With - the token is read from standard input; as an argument, every user of this host can see it.',
    options: [
      new Option('--name <name>', "the new node's name; one that was never used in the cluster").makeOptionMandatory(),
      new Option(
        '--data <dir>',
        'the directory of the cluster (default: /srv/archipelago-data with the Debian package, else ./archipelago-data)',
      ),
      new Option(
        '--listen <address>',
        'where other nodes reach it: IP, IP:PORT or a multiaddr (default port: 7001); needed when they are on other hosts',
      ),
      new Option('--data-listen <address>', 'the same for its data process (default: the next port)'),
      new Option(
        '--store-directory <dir>',
        'where the store of the cluster is on this host (default: as on the node that invited)',
      ),
      ...gatewayOptions(),
      ...serviceOptions(),
    ],
    examples: [
      'ssh 10.0.0.1 archipelago cluster invite | archipelago cluster join - --name n2 --listen 10.0.0.2',
      'cluster join - --name n4 < token',
      'cluster join - --name n4 --data /var/lib/archipelago --listen /ip4/10.0.0.4/tcp/7001',
    ],
    local: true,
    async run({ args, options, asJson }) {
      const { name, data: directory = null, listen = null, dataListen = null, storeDirectory = null } = options;
      const node = { name, directory, listen, dataListen, storeDirectory, objects: gatewayOf(options) };
      await handlers.join({ token: args[0]!, ...node, ...serviceOf(options) }, outputFor(asJson));
      return null;
    },
  });
}

function removalText({ node, voters, learners }: MembersView): string {
  const left = learners.length === 0 ? '' : `; learners: ${learners.join(', ')}`;
  const members = [...voters, ...learners];
  if (members.includes(node)) return `Removed ${node}. The others go on without it as soon as enough of them are up.`;
  return `Removed ${node}. Voters: ${voters.join(', ')}${left}.\nIts daemon stops by itself, and its directory can be deleted then.`;
}
