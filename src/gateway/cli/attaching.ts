/** How each program is told to attach to a volume, and to come back when the node restarts. */
import { ArchipelagoError, crc32, escapeJsonControls, NOT_IN_XML } from '../../base/index.ts';
import { parseNbdUri } from '../nbd/uri.ts';

export const ATTACH_FORMATS = ['uri', 'qemu', 'libvirt', 'ganeti'] as const;
export type AttachFormat = (typeof ATTACH_FORMATS)[number];

/** `reconnectSeconds`: for how long the program tries to reach a node that has gone, while its guest waits. */
export function attachText(format: AttachFormat, uri: string, reconnectSeconds: number): string {
  if (format === 'uri') return uri;
  const target = parseNbdUri(uri);
  const isLocal = 'socket' in target;
  if (format === 'libvirt') {
    const host = isLocal
      ? `transport='unix' socket='${xml(target.socket)}'`
      : `name='${xml(target.host)}' port='${target.port}'`;
    return [
      "<disk type='network' device='disk'>",
      "  <driver name='qemu' type='raw'/>",
      `  <source protocol='nbd' name='${xml(target.exportName)}'>`,
      `    <host ${host}/>`,
      `    <reconnect delay='${reconnectSeconds}'/>`,
      '  </source>',
      "  <target dev='vda' bus='virtio'/>",
      '</disk>',
    ].join('\n');
  }
  const server = isLocal
    ? { type: 'unix', path: target.socket }
    : { type: 'inet', host: target.host, port: String(target.port) };
  const node = { driver: 'nbd', server, export: target.exportName, 'reconnect-delay': reconnectSeconds };
  // QEMU wants a name of at most 31 plain characters for each, and no name twice.
  if (format === 'qemu') {
    const name = `volume-${crc32(Buffer.from(target.exportName)).toString(16).padStart(8, '0')}`;
    return escapeJsonControls(JSON.stringify({ 'node-name': name, ...node }));
  }
  // Ganeti makes it the value of `file=`, where a comma is written twice.
  return `json:${escapeJsonControls(JSON.stringify({ driver: 'raw', file: node }))}`.replaceAll(',', ',,');
}

function xml(text: string): string {
  const forbidden = NOT_IN_XML.exec(text)?.[0];
  if (forbidden !== undefined) {
    const code = `U+${forbidden.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`;
    const hint = 'for a volume, give its id instead of its name, as id:42; `archipelago volume info` shows the id';
    throw new ArchipelagoError('invalid-argument', `'${text}' contains ${code}, which libvirt's XML cannot represent`, {
      hint,
    });
  }
  return text.replace(/[&<>"'\p{Cc}]/gu, (character) => `&#${character.charCodeAt(0)};`);
}
