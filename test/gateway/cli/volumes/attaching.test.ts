/** The output of `volume uri --format` is valid for its target program, for any volume name. */
import { expect, it } from 'vitest';
import { attachText, protectedUri } from '../../../../src/gateway/nbd/attaching.ts';
import { parseNbdUri, unixNbdUri } from '../../../../src/nbd/uri.ts';

const NAME = `o'neil, "ö" & <co>`;
const URI = unixNbdUri('/run/a b/nbd.sock', NAME);

it('escapes names in the libvirt XML', () => {
  const text = attachText('libvirt', URI, 300);
  expect(text).toContain("<source protocol='nbd' name='o&#39;neil, &#34;ö&#34; &#38; &#60;co&#62;'>");
  expect(text).toContain("<host transport='unix' socket='/run/a b/nbd.sock'/>");
  expect(text).toContain("<reconnect delay='300'/>");
});

it('rejects a name or socket path that XML cannot represent, and keeps all other characters', () => {
  const disk = (socket: string, name: string) => attachText('libvirt', unixNbdUri(socket, name), 1);
  const refusal = {
    code: 'invalid-argument',
    message: expect.stringContaining('U+FFFF'),
    hint: expect.stringContaining('id:'),
  };
  expect(() => disk('/s', 'a\uffff')).toThrow(expect.objectContaining(refusal));
  expect(() => disk('/s', 'a\ufffe')).toThrow('U+FFFE');
  expect(() => disk('/s\x01', 'a')).toThrow('U+0001');
  expect(disk('/a\tb\x85', '🚀')).toMatch(/name='🚀'>\n.* socket='\/a&#9;b&#133;'/);
});

it('generates valid, distinct QEMU node names', () => {
  const names = ['a', 'b', NAME].map(
    (name) => JSON.parse(attachText('qemu', unixNbdUri('/s', name), 1))['node-name'] as string,
  );
  for (const name of names) expect(name).toMatch(/^[a-z][a-z0-9-]{0,30}$/);
  expect(new Set(names).size).toBe(3);
});

it('uses the host and port of a TCP URI', () => {
  expect(attachText('libvirt', 'nbds://10.0.0.5/v', 7)).toContain("<source protocol='nbd' name='v' tls='yes'>");
  expect(JSON.parse(attachText('qemu', 'nbd://10.0.0.5:10809/v', 7))).toMatchObject({
    server: { type: 'inet', host: '10.0.0.5', port: '10809' },
    export: 'v',
    'reconnect-delay': 7,
  });
});

it.each([true, false])('marks only a read-only export as such (%s)', (readOnly) => {
  expect(attachText('libvirt', URI, 1, readOnly).includes('<readonly/>')).toBe(readOnly);
  expect(attachText('qemu', URI, 1, readOnly).includes('"read-only":true')).toBe(readOnly);
});

it('passes the trims of a guest on', () => {
  expect(attachText('libvirt', URI, 1)).toContain("<driver name='qemu' type='raw' discard='unmap'/>");
  expect(JSON.parse(attachText('qemu', URI, 1))).toMatchObject({ discard: 'unmap' });
});

const VOLUME = { id: '7', clusterId: 'c', readOnly: false };
const TARGETS = {
  volume: VOLUME,
  snapshot: { ...VOLUME, readOnly: true },
  replaced: { ...VOLUME, readOnly: true, replaced: {} },
};
const SERVERS = {
  unix: (path: string) => `nbd+unix:///${path}?socket=/s`,
  tls: (path: string) => `nbds://[::1]:1/${path}`,
};

it.each([
  ['volume', 'unix', 'uri', NAME, NAME],
  ['volume', 'unix', 'qemu', NAME, NAME],
  ['volume', 'unix', 'uri', 'id:7', 'pinned/id:7/c'],
  ['volume', 'unix', 'ganeti', 'id:7', 'pinned/id:7/c'],
  ['volume', 'tls', 'uri', NAME, `pinned/${NAME}/c`],
  ['volume', 'tls', 'uri', 'id:7', 'pinned/id:7/c'],
  ['volume', 'tls', 'libvirt', NAME, 'pinned/id:7/c'],
  ['volume', 'tls', 'qemu', 'guest/id:7/c/2', 'guest/id:7/c/2'],
  ['volume', 'tls', 'uri', 'pinned/id:7/c', 'pinned/id:7/c'],
  ['snapshot', 'unix', 'uri', NAME, NAME],
  ['snapshot', 'unix', 'qemu', NAME, 'pinned/id:7/c'],
  ['replaced', 'unix', 'qemu', NAME, NAME],
  ['replaced', 'tls', 'qemu', NAME, `pinned/${NAME}/c`],
] as const)('gives a %s over %s, as %s of %s, the export %s', (kind, server, format, name, exportName) => {
  const uri = SERVERS[server](encodeURIComponent(name));
  expect(parseNbdUri(protectedUri(uri, format, TARGETS[kind]))).toEqual({ ...parseNbdUri(uri), exportName });
});

it('keeps the name on request, but never prints an id or a TCP export without the cluster', () => {
  const exportOf = (uri: string) => parseNbdUri(protectedUri(uri, 'qemu', TARGETS.snapshot, true)).exportName;
  expect([SERVERS.unix('a'), SERVERS.tls('a'), SERVERS.unix('id:7')].map(exportOf)).toEqual([
    'a',
    'pinned/a/c',
    'pinned/id:7/c',
  ]);
});
