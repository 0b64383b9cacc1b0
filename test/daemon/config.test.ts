import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadConfig, parseConfig } from '../../src/daemon/config.ts';
import { DEFAULT_ACCOUNT_LIMITS } from '../../src/objects/core/limits.ts';
import { renderConfiguration } from './config-table.ts';

const FILE = '/etc/archipelago/n1/node.toml';
const DOCUMENT = join(import.meta.dirname, '../../docs/reference/configuration.md');

const TOP = `
name = "n1"
clusterId = "00112233445566778899aabbccddeeff"
listen = "/ip4/127.0.0.1/tcp/7001"
dataListen = "/ip4/127.0.0.1/tcp/7002"
`;
const STORE = '[store]\nkind = "file"\ndirectory = "../store"\n';
const JOINED = (name: string) => MEMBER(name).replace('bootstrap', 'join');
const MEMBER = (name: string) =>
  `[[bootstrap.members]]\nname = "${name}"\npeerId = "p"\ncontrol = "/ip4/127.0.0.1/tcp/1"\ndata = "/ip4/127.0.0.1/tcp/2"\n`;

const read = (text: string) => parseConfig(text, FILE);

describe('node.toml', () => {
  it('has defaults for all but the required keys', () => {
    expect(read(TOP + STORE)).toEqual({
      file: FILE,
      files: null,
      accountLimits: DEFAULT_ACCOUNT_LIMITS,
      name: 'n1',
      voter: true,
      replaceVoterAfterMs: 60_000,
      clusterId: '00112233445566778899aabbccddeeff',
      dataDirectory: '/etc/archipelago/n1',
      identityFile: '/etc/archipelago/n1/identity.key',
      raftDirectory: '/etc/archipelago/n1/raft',
      listen: '/ip4/127.0.0.1/tcp/7001',
      dataListen: '/ip4/127.0.0.1/tcp/7002',
      logLevel: 'info',
      store: { kind: 'file', directory: '/etc/archipelago/store', sharedDirectory: false },
      nbd: {
        socket: '/etc/archipelago/n1/nbd.sock',
        access: { group: null, mode: 0o660 },
        listen: null,
        insecure: false,
        tls: null,
      },
      http: {
        socket: '/etc/archipelago/n1/admin.sock',
        access: { group: null, mode: 0o660 },
        listen: null,
        tokenFile: null,
        insecure: false,
      },
      objects: null,
      raft: { heartbeatMs: 250, electionTimeoutMs: 1000 },
      volume: { mergeBytesPerSecond: 16 * 1024 * 1024, writeLogBytes: 256 * 1024 * 1024 },
      gc: { intervalMs: 600_000, maxOperationsPerSecond: 1_000, memoryBytes: 256 * 1024 * 1024 },
      scrub: { intervalMs: 604_800_000, bytesPerSecond: 128 << 20 },
      metrics: { maxVolumes: 100 },
      lease: { durationMs: 2000, renewMs: 500, driftMs: 100 },
      ioTimeoutMs: 300_000,
      bootstrap: null,
      join: null,
    });
  });

  it('resolves paths against the data directory, and that against the file', () => {
    const config = read(
      `dataDirectory = "../data"\n${TOP}${STORE}[nbd]\nsocket = "/run/n.sock"\n[http]\nsocket = "a.sock"\ntokenFile = "token"`,
    );
    expect(config.dataDirectory).toBe('/etc/archipelago/data');
    expect(config.store).toMatchObject({ directory: '/etc/archipelago/store' });
    expect(config.nbd.socket).toBe('/run/n.sock');
    expect(config.http).toMatchObject({
      socket: '/etc/archipelago/data/a.sock',
      tokenFile: '/etc/archipelago/data/token',
    });
  });

  it('parses addresses', () => {
    const config = read(
      `${TOP}${STORE}[nbd]\nlisten = "[::1]:10809"\ninsecure = true\n[http]\nlisten = "localhost:80"\ntokenFile = "t"`,
    );
    expect(config.nbd.listen).toEqual({ host: '::1', port: 10809 });
    expect(config.http.listen).toEqual({ host: 'localhost', port: 80, tls: null });
  });

  it('parses the group and mode of a socket', () => {
    const config = read(`${TOP}${STORE}[nbd]\ngroup = "kvm"\n[http]\nmode = "600"`);
    expect([config.nbd.access, config.http.access]).toEqual([
      { group: 'kvm', mode: 0o660 },
      { group: null, mode: 0o600 },
    ]);
    expect(() => read(`${TOP}${STORE}[nbd]\nmode = "rw"`)).toThrow("'nbd.mode': must be a mode");
  });

  it('accepts the three kinds of store', () => {
    expect(read(`${TOP}[store]\nkind = "memory"`).store).toEqual({ kind: 'memory' });
    expect(read(`${TOP}[store]\nkind = "rados"\ncephConf = "/c"`).store).toEqual({
      kind: 'rados',
      cephConf: '/c',
      client: 'client.admin',
      mapsPool: 'maps',
      blocksPool: 'blocks',
      cacheBytes: 256 * 2 ** 20,
    });
  });

  it('lists the founding members', () => {
    const { bootstrap } = read(TOP + STORE + MEMBER('n1') + MEMBER('n2'));
    expect(bootstrap?.members.map(({ name }) => name)).toEqual(['n1', 'n2']);
  });

  it('limits the length of its error', () => {
    const keys = Array.from({ length: 10_000 }, (_, index) => `key${index} = 1\n`).join('');
    expect(() => read(keys + TOP + STORE)).toThrow(/^.{1,2100} the file may have name, .{1,200}$/);
  });

  it.each([
    [
      'unknown key',
      `colour = 1\n${TOP}${STORE}`,
      "unknown key 'colour'; the file may have name, clusterId, dataDirectory, listen,",
    ],
    ['unknown table', `${TOP}${STORE}[storage]\nx = 1`, "unknown key 'storage'"],
    [
      'unknown key in a table',
      `${TOP}${STORE}[http]\nport = 80`,
      "unknown key 'http.port'; 'http' may have socket, group, mode, listen, tokenFile, cert, key",
    ],
    [
      'unknown key of a store',
      `${TOP}[store]\nkind = "memory"\nsize = 1`,
      "unknown key 'store.size'; 'store' may have kind",
    ],
    [
      'key of another store',
      `${TOP}[store]\nkind = "rados"\ndirectory = "d"`,
      "'store' may have kind, cephConf, client, mapsPool, blocksPool",
    ],
    [
      'unknown key of a member',
      `${TOP}${STORE}${MEMBER('n1')}port = 1`,
      "unknown key 'bootstrap.members.0.port'; 'bootstrap.members.0' may have name, peerId, control, data",
    ],
    ['several at once', `a = 1\nb = 2\n${TOP}${STORE}`, "unknown key 'a', 'b'"],
    ['no store', TOP, "the key 'store' is missing"],
    ['no directory', `${TOP}[store]\nkind = "file"`, "the key 'store.directory' is missing"],
    ['unknown store', `${TOP}[store]\nkind = "zfs"`, "'store.kind': "],
    [
      'a store in capitals',
      `${TOP}[store]\nkind = "File"`,
      `'store.kind': must be "file", "memory" or "rados", not "File"`,
    ],
    [
      'a store without a kind',
      `${TOP}[store]\ndirectory = "d"`,
      `the key 'store.kind' is missing: it must be "file", "memory" or "rados"`,
    ],
    ['a text for a table', `store = "file"\n${TOP}`, 'write a table, [store], not "file"'],
    [
      'an unknown log level',
      `logLevel = "warning"\n${TOP}${STORE}`,
      `'logLevel': must be "debug", "info", "warn" or "error", not "warning"`,
    ],
    [
      'a top-level key at the end',
      `${TOP}${STORE}logLevel = "warn"`,
      "a top-level 'logLevel' must come before the first table",
    ],
    [
      'a time with a unit',
      `${TOP}${STORE}[lease]\ndurationMs = "2s"`,
      'write a whole number without quotes or a unit, not "2s"',
    ],
    ['a boolean in quotes', `${TOP}${STORE}[nbd]\ninsecure = "true"`, 'write true or false without quotes, not "true"'],
    ['a mode without quotes', `${TOP}${STORE}[nbd]\nmode = 660`, 'write text in quotes, not 660'],
    [
      'a text for a list',
      `${TOP}${STORE}[objects]\ntrustedProxies = "10.0.0.1"`,
      'write a list in brackets, not "10.0.0.1"',
    ],
    [
      'an address without a host',
      `${TOP}${STORE}[nbd]\nlisten = "10809"`,
      'must have the form HOST:PORT (the file has "10809")',
    ],
    ['UTF-16', Buffer.from(TOP + STORE, 'utf16le').toString(), 'the file is not UTF-8 text'],
    [
      'a number for a text',
      `${TOP.replace('"n1"', '1')}${STORE}`,
      "'name': Invalid input: expected string, received number",
    ],
    ['a bad name', `${TOP.replace('"n1"', '"a/b"')}${STORE}`, "'name': a node name is 1 to 63 of"],
    [
      'a bad address',
      `${TOP.replace('/ip4/127.0.0.1/tcp/7001', '127.0.0.1:7001')}${STORE}`,
      "'listen': must be a multiaddr",
    ],
    ['a port too high', `${TOP.replace('7001', '70010')}${STORE}`, 'there is no port 70010'],
    ['one port twice', `${TOP.replace('7002', '7001')}${STORE}`, "'listen' and 'dataListen' must differ"],
    ['a bad cluster id', `${TOP.replace('0011', 'xx')}${STORE}`, "'clusterId': must be 32 hexadecimal digits"],
    [
      'a time too short',
      `${TOP}${STORE}[raft]\nheartbeatMs = 1`,
      "'raft.heartbeatMs': Too small: expected number to be >=10",
    ],
    ['a broken number', `${TOP}${STORE}[raft]\nheartbeatMs = 10.5`, "'raft.heartbeatMs': "],
    [
      'a short election',
      `${TOP}${STORE}[raft]\nheartbeatMs = 500`,
      "'raft.electionTimeoutMs' must be at least 3 times 'raft.heartbeatMs'",
    ],
    [
      'a lease renewed too rarely',
      `${TOP}${STORE}[lease]\nrenewMs = 2000`,
      "'lease.durationMs' must be at least 3 times 'lease.renewMs'",
    ],
    ['a drift as long as the lease', `${TOP}${STORE}[lease]\ndriftMs = 2000`, "'lease.driftMs' must be less"],
    [
      'a drift below what clocks differ by',
      `${TOP}${STORE}[lease]\ndurationMs = 60000\ndriftMs = 1000`,
      "'lease.driftMs' must be at least a 50th",
    ],
    ['NBD over TLS without an authority', `${TOP}${STORE}[nbd]\ncert = "c"\nkey = "k"`, "'nbd.clientCa'"],
    [
      'NBD with and without TLS',
      `${TOP}${STORE}[nbd]\ncert = "c"\nkey = "k"\nclientCa = "a"\ninsecure = true`,
      'makes TLS mandatory',
    ],
    ['NBD on TCP without TLS', `${TOP}${STORE}[nbd]\nlisten = "0.0.0.0:10809"`, "'nbd.insecure = true'"],
    ['a certificate without its key', `${TOP}${STORE}[http]\ncert = "c"`, "'http.cert' and 'http.key' belong together"],
    [
      'files for other hosts in the clear',
      `${TOP}${STORE}[objects]\nlisten = "0.0.0.0:80"`,
      "'objects.listen' on a non-loopback address needs",
    ],
    ['a domain with a port', `${TOP}${STORE}[objects]\ndomain = "s3.example.org:80"`, 'must be a host name'],
    ['an IP address as the domain', `${TOP}${STORE}[objects]\ndomain = "10.0.0.1"`, 'must be a host name'],
    [
      'several gateway processes on a store in memory',
      `${TOP}[store]\nkind = "memory"\n[objects]\nprocesses = 2`,
      "'objects.processes' must be 1",
    ],
    [
      'a provider without TLS',
      `${TOP}${STORE}[files.oidc]\nissuer = "http://id.example.org"\nclientId = "a"`,
      'must use HTTPS',
    ],
    [
      'a provider without a page',
      `${TOP}${STORE}[files.oidc]\nissuer = "http://[::1]:1"\nclientId = "a"`,
      "needs 'files.listen'",
    ],
    ['Keystone without TLS', `${TOP}${STORE}[objects.keystone]\nurl = "http://keystone.example.org"`, 'must use HTTPS'],
    [
      'Keystone without a gateway',
      `${TOP}${STORE}[objects.keystone]\nurl = "https://keystone.example.org"`,
      "'objects.keystone' needs 'objects.listen'",
    ],
    ['a member twice', TOP + STORE + MEMBER('n1') + MEMBER('n1'), "'bootstrap.members' has a name twice"],
    ['itself not a member', TOP + STORE + MEMBER('n2'), "'bootstrap.members' lacks this node, 'n1'"],
    ['itself not a member it joined as', TOP + STORE + JOINED('n2'), "'join.members' lacks this node, 'n1'"],
    ['first and later at once', TOP + STORE + MEMBER('n1') + JOINED('n1'), 'set only one of them'],
    [
      'memory for two',
      `${TOP}[store]\nkind = "memory"\n${MEMBER('n1')}${MEMBER('n2')}`,
      "the store 'memory' takes one node only",
    ],
    ['broken TOML', 'name = \n', 'not valid TOML at line 1, column'],
    ['a no-break space', 'name =\u00a0"a"', 'column 7 has a no-break space (U+00A0)'],
    ['a zero-width space', '\ufeffname\u200b = "\u00a0" # \u00a0', 'column 5 has an invisible character (U+200B)'],
    ['typographic quotes', 'name = \u201ca\u201d', 'column 8 has a typographic quote (U+201C)'],
    ['a size without quotes', '[gc]\nmemoryBytes = 1G # more', 'needs quotes: memoryBytes = "1G"'],
    ['an ambiguous size', `${TOP}${STORE}[gc]\nmemoryBytes = "1GB"`, "'gc.memoryBytes': '1GB' is ambiguous"],
    ['a rate for a size', `${TOP}${STORE}[gc]\nmemoryBytes = "1G/s"`, "'1G/s' is not a size"],
    ['a size too small', `${TOP}${STORE}[gc]\nmemoryBytes = "4K"`, '>=1048576 (the file has "4K")'],
    ['a fraction of a byte', `${TOP}${STORE}[gc]\nmemoryBytes = 1.5`, 'or a size such as "10G", not 1.5'],
    ['a key twice', 'name = "a"\nname = "b"', 'not valid TOML at line 2'],
  ])('refuses: %s', (_what, text, message) => {
    const refused = () => read(text);
    expect(refused).toThrow(
      expect.objectContaining({ code: 'invalid-argument', message: expect.stringContaining(message) }),
    );
    expect(refused).toThrow(
      expect.objectContaining({ message: expect.stringMatching(/^\/etc\/archipelago\/n1\/node\.toml: /) }),
    );
  });

  it('takes each size as a number or with a unit', () => {
    const withSizes = (size: string, rate: string) => `${TOP}
      store = { kind = "rados", cacheBytes = ${size}, diskCache = "1G", diskCacheBytes = ${size} }
      objects = { listen = "127.0.0.1:1", documentMemoryBytes = ${size} }
      volume = { mergeBytesPerSecond = ${rate}, readAheadBytes = ${size} }
      gc.memoryBytes = ${size}
      scrub.bytesPerSecond = ${rate}
      files.listen = "127.0.0.1:2"
      [files.oidc]
      issuer = "https://a"
      clientId = "a"
      newAccounts = { claim = "c", value = "1G", quotaBytes = ${size} }`;
    const config = read(withSizes('"1.5G"', '"20 MiB/s"'));
    expect(config).toEqual(read(withSizes('1610612736', '20971520')));
    expect(config.store).toMatchObject({ cacheBytes: 1.5 * 2 ** 30, diskCache: '/etc/archipelago/n1/1G' });
  });

  it('loads with a warning if the page lacks the gateway, or a path begins with a tilde', () => {
    expect(read(`${TOP}${STORE.replace('..', '~')}[files]\nlisten = "127.0.0.1:1"`)).toMatchObject({
      files: null,
      store: { directory: '/etc/archipelago/n1/~/store' },
      warnings: [expect.stringContaining('the files page is off'), expect.stringContaining("'store.directory' begins")],
    });
  });

  it.each(['true', '7', '["staff", "guests"]'])('takes %s as the value of a claim', (value) => {
    const page = '[objects]\nlisten = "127.0.0.1:1"\n[files]\nlisten = "127.0.0.1:2"\n';
    const oidc = `[files.oidc]\nissuer = "https://a"\nclientId = "a"\nnewAccounts = { claim = "c", value = ${value} }`;
    expect(read(TOP + STORE + page + oidc).files?.oidc?.newAccounts?.value).toEqual(JSON.parse(value));
  });

  it.each(['', '/', '/v3', '/v3/'])("completes Keystone's URL that ends with '%s'", (end) => {
    const table = `[objects.keystone]\nurl = "http://k/identity${end}"\ninsecure = true\nadminRoles = ["Member"]`;
    const { objects } = read(`${TOP}${STORE}[objects]\nlisten = "127.0.0.1:1"\n${table}`);
    expect(objects?.keystone).toMatchObject({ url: 'http://k/identity/v3', adminRoles: ['member'] });
  });

  it("keeps a million slashes within Keystone's URL, on which a backtracking search would hang", () => {
    const url = `https://k${'/'.repeat(1_000_000)}identity`;
    const { objects } = read(`${TOP}${STORE}[objects]\nlisten = "127.0.0.1:1"\n[objects.keystone]\nurl = "${url}"`);
    expect(objects?.keystone?.url).toBe(`${url}/v3`);
  });

  it('is read from its file, and a missing file is reported', () => {
    const directory = mkdtempSync(join(tmpdir(), 'arch-config-'));
    const file = join(directory, 'node.toml');
    expect(() => loadConfig(file)).toThrow(
      expect.objectContaining({ code: 'not-found', message: expect.stringContaining(file) }),
    );
    writeFileSync(file, TOP + STORE);
    expect(loadConfig(file)).toMatchObject({ name: 'n1', dataDirectory: directory });
    rmSync(directory, { recursive: true });
  });

  it('has all its keys in docs/reference/configuration.md', () => {
    // To regenerate the document: UPDATE_DOCS=1 npx vitest run test/daemon/config.test.ts
    if (process.env['UPDATE_DOCS']) writeFileSync(DOCUMENT, renderConfiguration());
    expect(readFileSync(DOCUMENT, 'utf8')).toBe(renderConfiguration());
  });
});
