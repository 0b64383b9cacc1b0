/** `archipelago volume uri`. */
import { type Command, Option } from 'commander';
import { refuseReplaced, replacedError } from '../../../base/index.ts';
import { warn } from '../../../terminal/output.ts';
import { ATTACH_FORMATS, type AttachFormat, attachText, localUriFor, protectedUri } from '../../nbd/attaching.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { checkedName } from '../options/volume-names.ts';
import { remoteUri, requireTcpUri } from './remote-uri.ts';

interface UriOptions {
  readonly node?: string;
  readonly format: AttachFormat;
  readonly tcp?: true;
  readonly pinned?: boolean;
  readonly guest?: true;
  readonly bound?: true;
}

/** For the formats that do not ensure that the client of a guest export reconnects. */
const RECONNECT_WARNINGS: Partial<Record<AttachFormat, string>> = {
  uri:
    'a client that does not reconnect gets I/O errors from this export once the volume has grown; ' +
    'use --format qemu for QEMU, and --pinned instead of --guest for other clients',
  libvirt:
    'this disk needs libvirt 9.2 or later; with an older one, use --pinned instead of --guest, ' +
    'or the guest gets I/O errors once the volume has grown',
};

export function addUriCommand(volume: Command, session: CliSession): void {
  addLeaf<UriOptions>(volume, session, {
    usage: 'uri <volume>',
    summary: "Print a volume's NBD URI, or its QEMU, libvirt or Ganeti configuration",
    details:
      'Every node serves every volume; without --node, the URI points to the node that handles this command. ' +
      'With a plain URI QEMU does not reconnect, so the guest gets I/O errors when the node restarts. The other ' +
      "formats enable reconnection: `qemu` is for -blockdev, `libvirt` for a domain's XML, and `ganeti` " +
      "for Ganeti's KVM parameters. Add --guest wherever QEMU reconnects, so that the disk can grow online. Omit it " +
      'for a plain URI and for libvirt before 9.2: growth would end their I/O. ' +
      'A definition by name leads a starting guest to whichever volume has the name. A definition for TCP or of a ' +
      'snapshot is pinned, because the node cannot recognize its guest when that reconnects. ' +
      "With ARCHIPELAGO_URL, the URI names the node's TCP address if it has one. " +
      'With TLS, the QEMU configuration refers to a tls-creds-x509 object with the id tls0.',
    options: [
      new Option('--node <name>', 'node that the URI points to'),
      new Option('--tcp', "use the node's TCP address (nbd.listen), for a client on another host"),
      new Option(
        '--pinned',
        'name the ids of the volume and the cluster, so that the client never reaches another volume',
      ),
      new Option('--no-pinned', 'keep the name, also in a definition for TCP or of a snapshot').conflicts([
        'guest',
        'bound',
      ]),
      new Option('--guest', 'like --pinned, and make QEMU reconnect when the volume has grown'),
      new Option('--bound', "like --guest, and serve the export only during the node's current sticky open").implies({
        guest: true,
      }),
      new Option('--format <program>', 'output format').choices(ATTACH_FORMATS).default('uri'),
    ],
    nodeIsParameter: true,
    examples: ['volume uri disk1', 'volume uri disk1 --node n2 --json', 'volume uri disk1 --format qemu --guest'],
    async run({ args, options, client, clock }) {
      const { format, pinned, guest, bound } = options;
      const input = { name: checkedName(args[0]!), query: { node: options.node, pinned, guest, bound } };
      const node = await client();
      const response = await node.request('volumeUri', input);
      const volume = { ...response, name: input.name };
      if (input.name === `id:${response.id}`) refuseReplaced(volume);
      if (response.replaced) warn([`${replacedError(volume)!.message}; this export is read-only`]);
      const view = { ...response, uri: localUriFor(format, response.uri, response.commonUri) };
      const plain = options.tcp ? requireTcpUri(view) : node.isRemote ? await remoteUri(node, view, clock) : view.uri;
      const uri = attachText(
        format,
        protectedUri(plain, format, view, pinned === false),
        view.reconnectSeconds,
        view.readOnly,
      );
      const warning = guest && !view.readOnly ? RECONNECT_WARNINGS[format] : undefined;
      if (warning !== undefined) warn([warning]);
      return { json: { uri }, text: uri };
    },
  });
}
