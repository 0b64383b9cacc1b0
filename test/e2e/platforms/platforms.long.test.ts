/** The operations that cloud management platforms rely on. */
import { expect, it } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1024 ** 2;

const suite = requireTools(['qemu-io']);

suite('a platform', () => {
  const cluster = shareCluster();

  it('finds volumes by id, also after a rename', async () => {
    const { id } = await cluster().createVolume('disk', '16M', 'n1');
    const called = `id:${id}`;
    const uri = cluster().uri(called, 'n2');
    await qemuIo(uri, 'write -P 7 0 64k');
    await cluster().json('volume', 'rename', called, 'renamed');
    await qemuIo(uri, 'read -P 7 0 64k');
    const snapshot = await cluster().jsonVia<{ id: string }>('n3', 'volume', 'snapshot', called, 'then');
    expect(await cluster().json('volume', 'migrate', called, '--to', 'n2')).toMatchObject({
      name: 'renamed',
      to: 'n2',
    });
    const { uri: printed } = await cluster().json<{ uri: string }>('volume', 'uri', called);
    await qemuIo(printed, 'read -P 7 0 64k');
    await cluster().json('volume', 'clone', `id:${snapshot.id}`, 'clone');
    expect(await cluster().json('volume', 'rm', called)).toMatchObject({ id, name: 'renamed' });
    expect(await cluster().info('then')).toMatchObject({ origin: null, originId: id });
    expect(await cluster().info('clone')).toMatchObject({ origin: 'then', originId: snapshot.id });
    expect((await cluster().cli(['volume', 'info', called])).error?.code).toBe('not-found');
    expect((await cluster().cli(['volume', 'create', called, '--size', '1M'])).error?.code).toBe('invalid-argument');
  });

  it('lists volumes by origin, and with pagination', async () => {
    const names = async (...args: string[]) =>
      (await cluster().json<{ name: string }[]>('volume', 'ls', ...args)).map(({ name }) => name);
    const { id } = await cluster().createVolume('parent', '16M', 'n1');
    for (const name of ['parent@b', 'parent@a']) await cluster().json('volume', 'snapshot', 'parent', name);
    await cluster().json('volume', 'clone', 'parent@a', 'child');
    expect(await names('--origin', 'parent')).toEqual(['parent@a', 'parent@b']);
    expect(await names('--origin', 'parent@a')).toEqual(['child']);
    await cluster().json('volume', 'rm', 'parent');
    expect(await names('--origin', `id:${id}`)).toEqual(['parent@a', 'parent@b']);
    expect((await cluster().cli(['volume', 'ls', '--origin', 'parent'])).error?.code).toBe('not-found');
    const all = await names();
    const paged: string[] = [];
    for (
      let page = await names('--limit', '2');
      page.length > 0;
      page = await names('--limit', '2', '--after', paged.at(-1)!)
    ) {
      expect(page.length).toBeLessThanOrEqual(2);
      paged.push(...page);
    }
    expect(paged).toEqual(all);
  });

  it('gets the same response when it repeats a request', async () => {
    const twice = async (...args: string[]) => {
      const first = await cluster().json<{ id?: string }>('volume', ...args);
      // Repeat at another node, as after a timeout.
      expect(await cluster().jsonVia('n2', 'volume', ...args)).toEqual(first);
    };
    const refused = async (...args: string[]) => (await cluster().cli(['volume', ...args])).error?.message;
    await twice('create', 'again', '--size', '16M', '--if-missing');
    expect(await refused('create', 'again', '--size', '16M')).toMatch(/taken/);
    expect(await refused('create', 'again', '--size', '32M', '--if-missing')).toMatch(
      /has 16777216 bytes, not 33554432/,
    );
    await twice('snapshot', 'again', 'again@1', '--if-missing');
    expect(await refused('snapshot', 'again', 'again', '--if-missing')).toMatch(/the request is for a snapshot/);
    await twice('clone', 'again@1', 'again-clone', '--if-missing');
    expect(await refused('clone', 'again@1', 'again', '--if-missing')).toMatch(/created empty/);
    await twice('resize', 'again', '--size', '32M');
    await cluster().json('volume', 'rm', 'again@1');
    expect(await refused('clone', 'again@1', 'again-clone')).toMatch(/no volume or snapshot 'again@1'/);
    expect(await refused('close', 'again')).toMatch(/not open/);
    await twice('close', 'again', '--if-open');
    await cluster().json('volume', 'rm', 'again', '--if-exists');
    expect(await cluster().json('volume', 'rm', 'again', '--if-exists')).toBeNull();
  });

  it('reverts a volume to its snapshot in place', async () => {
    const { id } = await cluster().createVolume('undo', '64M', 'n1');
    const at = (node: string) => cluster().uri('undo', node);
    await qemuIo(at('n1'), 'write -P 1 0 5M', 'write -P 1 20M 1M');
    await cluster().json('volume', 'snapshot', 'undo', 'undo@1');
    await cluster().json('volume', 'label', 'undo', 'kept=yes');
    await cluster().json('volume', 'resize', 'undo', '--size', '128M');
    await qemuIo(at('n2'), 'write -P 2 0 1M', 'write -z 20M 1M', 'write -P 2 100M 1M');
    const guest = await NbdClient.connect(at('n2'));
    expect((await cluster().cli(['volume', 'revert', 'undo', 'undo@1'])).error).toMatchObject({
      code: 'in-use',
      message: expect.stringMatching(/1 attached client/),
    });
    await guest.close();

    expect(await cluster().json('volume', 'revert', 'undo', 'undo@1')).toMatchObject({
      id,
      name: 'undo',
      size: 64 * MIB,
      labels: { kept: 'yes' },
    });
    const asBefore = ['read -P 1 0 5M', 'read -P 0 5M 15M', 'read -P 1 20M 1M', 'read -P 0 21M 43M'];
    await cluster().json('volume', 'rm', 'undo@1');
    const { cycle } = await cluster().json<{ cycle: number }>('gc', 'run');
    await eventually(
      'the GC cycle has finished',
      async () =>
        ((await cluster().json<{ last: { cycle: number } | null }>('gc', 'status')).last?.cycle ?? 0) >= cycle,
    );
    await qemuIo(at('n3'), ...asBefore);
    await qemuIo(at('n3'), 'write -P 3 4k 4k', 'flush');
    // The revert gave the volume a new log, which a takeover must find.
    await cluster().kill('n3');
    await qemuIo(at('n1'), 'read -P 1 0 4k', 'read -P 3 4k 4k', 'read -P 1 8k 4k');
    expect(await cluster().json('volume', 'check', 'undo')).toMatchObject({ ok: true });
    await cluster().start('n3');
  });

  it('sees which node has a volume open', async () => {
    await cluster().createVolume('held', '16M');
    await cluster().jsonVia('n2', 'volume', 'open', 'held', '--sticky');
    const hold = { mode: 'exclusive', holder: 'n2', nodes: ['n2'], sticky: ['n2'], fenced: [] };
    expect(await cluster().info('held', 'n1')).toMatchObject({ hold });
  });
});
