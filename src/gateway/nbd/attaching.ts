/** Client configuration snippets that attach a volume and reconnect after a node restart. */
import { ArchipelagoError, crc32, escapeJsonControls, NOT_IN_XML, type VolumeId } from '../../base/index.ts';
import { parseNbdUri, withExportName } from '../../nbd/uri.ts';
import { clusterExportName, pinnedExportName, volumeOf } from './export-names.ts';

export const ATTACH_FORMATS = ['uri', 'qemu', 'libvirt', 'ganeti'] as const;
export type AttachFormat = (typeof ATTACH_FORMATS)[number];

/** The id of the `tls-creds-x509` object that the QEMU command line must define. */
const QEMU_CREDENTIALS = 'tls0';

/** Chooses among a node's Unix socket URIs. libvirt and Ganeti reuse a disk's URI on the target of a migration. */
export function localUriFor(format: AttachFormat, uri: string, commonUri: string | null | undefined): string {
  return format === 'libvirt' || format === 'ganeti' ? (commonUri ?? uri) : uri;
}

/** The volume or snapshot that a URI leads to. */
export interface AttachTarget {
  readonly id: string;
  readonly clusterId: string;
  readonly readOnly: boolean;
  readonly replaced?: object | undefined;
}

/**
 * Returns the URI with an export by which a reconnecting guest cannot reach another volume. A plain name stays only
 * where the node recognizes such a guest, which is by its process, and if it may write. A plain URI is for tools, and
 * keeps its name. `followsName` asks for that in a definition too.
 */
export function protectedUri(uri: string, format: AttachFormat, target: AttachTarget, followsName = false): string {
  const { id, clusterId, readOnly, replaced } = target;
  const address = parseNbdUri(uri);
  const { exportName: name } = address;
  if (volumeOf(name) !== name) return uri;
  const isLocal = 'socket' in address;
  // A replaced volume is served only by its name.
  const mayUseId = format !== 'uri' && !followsName && replaced === undefined;
  if (name === `id:${id}` || (mayUseId && (!isLocal || readOnly)))
    return withExportName(uri, pinnedExportName(Number(id) as VolumeId, clusterId));
  return isLocal ? uri : withExportName(uri, clusterExportName(name, clusterId));
}

/**
 * Renders the snippet. `reconnectSeconds` is how long the client tries to reconnect while guest I/O is paused. QEMU
 * refuses a read-only export unless the definition is `readOnly` too, and drops the guest's trims unless it has
 * `discard`. Ganeti adds that itself, from its parameter `disk_discard`.
 */
export function attachText(format: AttachFormat, uri: string, reconnectSeconds: number, readOnly = false): string {
  if (format === 'uri') return uri;
  const target = parseNbdUri(uri);
  const usesTls = target.tls !== undefined;
  const isLocal = 'socket' in target;
  if (format === 'libvirt') {
    const host = isLocal
      ? `transport='unix' socket='${xml(target.socket)}'`
      : `name='${xml(target.host)}' port='${target.port}'`;
    return [
      "<disk type='network' device='disk'>",
      `  <driver name='qemu' type='raw'${readOnly ? '' : " discard='unmap'"}/>`,
      `  <source protocol='nbd' name='${xml(target.exportName)}'${usesTls ? " tls='yes'" : ''}>`,
      `    <host ${host}/>`,
      `    <reconnect delay='${reconnectSeconds}'/>`,
      '  </source>',
      "  <target dev='vda' bus='virtio'/>",
      ...(readOnly ? ['  <readonly/>'] : []),
      '</disk>',
    ].join('\n');
  }
  const server = isLocal
    ? { type: 'unix', path: target.socket }
    : { type: 'inet', host: target.host, port: String(target.port) };
  const node = {
    driver: 'nbd',
    server,
    export: target.exportName,
    'reconnect-delay': reconnectSeconds,
    ...(usesTls && { 'tls-creds': QEMU_CREDENTIALS }),
  };
  // QEMU requires unique node names of at most 31 plain characters.
  if (format === 'qemu') {
    const name = `volume-${crc32(Buffer.from(target.exportName)).toString(16).padStart(8, '0')}`;
    return escapeJsonControls(
      JSON.stringify({ 'node-name': name, ...node, ...(readOnly ? { 'read-only': true } : { discard: 'unmap' }) }),
    );
  }
  // Ganeti passes this as the value of `file=`, where commas must be doubled.
  return `json:${escapeJsonControls(JSON.stringify({ driver: 'raw', file: node }))}`.replaceAll(',', ',,');
}

function xml(text: string): string {
  const forbidden = NOT_IN_XML.exec(text)?.[0];
  if (forbidden !== undefined) {
    const code = `U+${forbidden.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`;
    const hint =
      'specify the volume by id instead of by name, for example id:42; `archipelago volume info` shows the id';
    throw new ArchipelagoError('invalid-argument', `'${text}' contains ${code}, which libvirt's XML cannot represent`, {
      hint,
    });
  }
  return text.replace(/[&<>"'\p{Cc}]/gu, (character) => `&#${character.charCodeAt(0)};`);
}
