/** A log without a recorded end is lost on a real Ceph, where a takeover leaves an empty header in its place. */
import { expect, it, onTestFinished } from 'vitest';
import { SweptRados } from '../../../chaos/damage/rados-store.ts';
import { GcFixture } from '../../../chaos/fixtures/gc.ts';
import { listAllLogs, listLogs } from '../../../src/recovery/log-inspection.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';

requireTools(CEPH_TOOLS)('a log without a recorded end, after a refused open', () => {
  it.each([
    ['log', /^maps\/(header|journal)\./],
    ['header', /^maps\/header\./],
  ])('garbage collection and recovery detect a missing %s until it is restored', async (_part, lost) => {
    const raw = new SweptRados(await sharedCeph());
    const store = await raw.open(false);
    onTestFinished(() => store.close().then(() => raw.dispose()));
    const fixture = Object.assign(new GcFixture(), { store });
    const id = fixture.create('disk');
    await fixture.open(id);
    await fixture.write(id, 1);
    expect(await listLogs(store), 'a journal needs no header').toEqual([id]);
    fixture.remove(await fixture.snapshot(id, 'monday'));
    await fixture.write(id, 2);
    await fixture.map(id).close();
    const saved = [...(await raw.save())].filter(([name]) => lost.test(name));
    for (const [name] of saved) await raw.set(name, null);
    fixture.registry.startNode('a');
    await (await store.takeOver(id, fixture.registry.acquire(id, 'a').record.epoch, false)).store.close();

    await expect(fixture.collect({ store })).rejects.toThrow('is missing from the store');
    expect([await listAllLogs(store), await listLogs(store)]).toEqual([[id], []]);

    for (const [name, object] of saved) await raw.set(name, object);
    fixture.registry.startNode('a');
    await fixture.open(id);
    await fixture.collect({ store });
    expect(await fixture.stored()).toEqual(['1/1', '2/2']);
    expect(await listLogs(store)).toEqual([id]);
  });
});
