/** `archipelago access`: the grants of NBD clients that connect over TLS. */
import { type Command, Option } from 'commander';
import type { RevokedGrant } from '../../../api/host/recovery.ts';
import type { GrantView } from '../../../api/volumes/access.ts';
import { quotePadded } from '../../../base/index.ts';
import { table, warn } from '../../../terminal/output.ts';
import { visible } from '../../../terminal/text.ts';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';
import { checkedName } from '../options/volume-names.ts';
import { removeEach } from '../removals.ts';

export function addAccessCommands(program: Command, session: CliSession): void {
  const access = addGroup(program, 'access', 'Manage which volumes NBD clients can use over TLS');
  addLeaf<{ readOnly?: true; snapshots?: true }>(access, session, {
    usage: 'grant <volume> <client>',
    summary: 'Give a TLS client access to a volume or snapshot',
    details:
      "The client is the common name (CN) in its certificate. The grant replaces the client's previous one. It " +
      'follows a rename, and does not apply to clones. Clients of the Unix socket or of a port with nbd.insecure ' +
      'need no grant.',
    options: [
      new Option('--read-only', 'allow only reads'),
      new Option('--snapshots', 'also allow reading all present and future snapshots of the volume'),
    ],
    examples: ['access grant disk1 host7.example.org', 'access grant disk1 backup --read-only --snapshots'],
    async run({ args, options: { readOnly = false, snapshots = false }, api, asJson }) {
      const body = { client: args[1]!, readOnly, snapshots };
      const view = await api('grantAccess', { name: checkedName(args[0]!), body });
      if (!asJson) warn(view.warnings);
      const scope = `'${visible(view.volume)}'${view.snapshots ? ', and can read its snapshots' : ''}`;
      return { json: view, text: `Client '${view.client}' has ${modeOf(view)} access to ${scope}.` };
    },
  });
  addLeaf(access, session, {
    usage: 'ls <volume>',
    summary: 'List the TLS clients that may access a volume or snapshot',
    examples: ['access ls disk1', 'access ls disk1@monday --json'],
    async run({ args, api }) {
      const grants = await api('listAccess', { name: checkedName(args[0]!) });
      const rows = grants.map((each) => [
        each.client,
        visible(quotePadded(each.volume)),
        modeOf(each),
        each.snapshots ? 'yes' : 'no',
      ]);
      const text =
        rows.length === 0 ? 'No access grants.' : table(['CLIENT', 'GRANTED ON', 'ACCESS', 'SNAPSHOTS'], rows);
      return { json: grants, text };
    },
  });
  addLeaf(access, session, {
    usage: 'revoke <volume> <client...>',
    aliases: ['rm', 'remove'],
    summary: "Revoke a TLS client's access, and close its connections",
    details: 'A write that has already started can still complete; `volume disconnect` waits for those.',
    examples: ['access revoke disk1 host7.example.org'],
    run: (call) =>
      removeEach(call, async (client) => {
        const view = await call.api('revokeAccess', { name: checkedName(call.args[0]!), client });
        if (!call.asJson) warn(view.warnings);
        return { json: view, text: `Revoked the grant of client '${view.client}' on '${visible(view.volume)}'.` };
      }),
  });
}

const modeOf = ({ readOnly }: GrantView) => (readOnly ? 'read-only' : 'read-write');

/** Returns the lines about grants in the report of a recovery. */
export function revokedGrantLines(grants: readonly RevokedGrant[] = []): string[] {
  if (grants.length === 0) return [];
  const rows = grants.map(({ volume, client }) => [visible(volume), client]);
  return [
    '',
    'These NBD access grants are revoked, because no registry backup in the store confirms them:',
    table(['VOLUME', 'CLIENT'], rows),
    'Repeat those that you need with `archipelago access grant`.',
  ];
}
