/** Long histories of one small region, in which compactions meet replaced chunks. A page's data is its run's number. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { planRegion } from '../../../src/backup/create/layers/region-plan.ts';
import { DATA, decodeLayer, encodeLayer, type Layer, PAGE_BYTES, ZERO } from '../../../src/backup/layers/format.ts';
import { Overlay } from '../../../src/backup/layers/overlay.ts';

const [CHUNKS, CHUNK_PAGES] = [6, 8];
const PAGES = CHUNKS * CHUNK_PAGES;
const geometry = { size: PAGES * PAGE_BYTES, chunkSize: CHUNK_PAGES * PAGE_BYTES };
const chunkOf = (page: number) => Math.floor(page / CHUNK_PAGES);

const anyRun = fc.record({
  writes: fc.array(fc.tuple(fc.nat(PAGES - 1), fc.constantFrom(DATA, DATA, ZERO)), { maxLength: 6 }),
  replaced: fc.option(fc.record({ index: fc.nat(CHUNKS - 1), isHole: fc.boolean() }), { freq: 2 }),
  damagedLayer: fc.nat(40),
  avoidsRereading: fc.nat(4).map((draw) => draw === 0),
});

it('no plan uncovers an outdated page of a layer that it keeps', () => {
  const property = fc.property(fc.array(anyRun, { minLength: 40, maxLength: 40 }), (runs) => {
    const disk = new Array<number>(PAGES).fill(0);
    const chunks = new Map<number, number[]>();
    let layers: (Layer & { disk: number[] })[] = [];
    for (const [number, { writes, replaced, damagedLayer, avoidsRereading }] of runs.entries()) {
      const [whole, dropped, kinds] = [new Set<number>(), new Set<number>(), new Uint8Array(PAGES)];
      for (const [page, kind] of writes.filter(([each]) => chunkOf(each) !== replaced?.index)) {
        disk[page] = kind === DATA ? number + 1 : 0;
        if (chunks.has(chunkOf(page))) kinds[page] = kind;
        else whole.add(chunkOf(page));
      }
      if (replaced !== null) {
        const { index, isHole } = replaced;
        disk.fill(isHole ? 0 : number + 1, index * CHUNK_PAGES, (index + 1) * CHUNK_PAGES);
        (isHole ? dropped : whole).add(index);
      }
      const base = { table: new Map(chunks.keys().map((index) => [index, ''])), overlay: new Overlay(layers, PAGES) };
      const policy = { damagedLayers: new Set([damagedLayer]), maxShare: 2, avoidsRereading };
      const plan = planRegion({ geometry, ...base, ...policy, whole, dropped, kinds });

      for (const index of dropped) chunks.delete(index);
      for (const index of plan.whole) chunks.set(index, [...disk]);
      layers = plan.kept.map((place) => layers[place]!);
      if (plan.layer !== null) {
        const packs = plan.layer.kinds.includes(DATA) ? ['0'.repeat(64)] : [];
        const text = encodeLayer(plan.layer.compactions, packs, plan.layer.kinds);
        layers.push({ ...decodeLayer(Buffer.from(text), PAGES)!, disk: [...disk] });
      }
      expect(restore(chunks, layers).join()).toBe(disk.join());
    }
  });
  fc.assert(property, { numRuns: 200, endOnFailure: true });
});

/** Each chunk and layer has the whole disk of the run that stored it. */
function restore(chunks: Map<number, number[]>, layers: (Layer & { disk: number[] })[]) {
  const { kinds, owners } = new Overlay(layers, PAGES);
  return Array.from(kinds, (kind, page) => {
    const chunk = chunks.get(chunkOf(page));
    if (chunk === undefined || kind === ZERO) return 0;
    return (kind === DATA ? layers[owners[page]!]!.disk : chunk)[page];
  });
}
