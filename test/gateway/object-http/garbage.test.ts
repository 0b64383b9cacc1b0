import { expect, it, onTestFinished, vi } from 'vitest';
import { countGarbage } from '../../../src/gateway/object-http/garbage.ts';

const heap = vi.hoisted(() => ({ used_heap_size: 0 }));
vi.mock('node:v8', () => ({ getHeapStatistics: () => heap }));

it('bounds a heap that each scavenge of an upload makes larger', () => {
  const sizesMib: number[] = [];
  onTestFinished(() => void vi.unstubAllGlobals());
  vi.stubGlobal('gc', (options?: { type: string }) => {
    if (options === undefined) sizesMib.push(heap.used_heap_size >> 20);
    heap.used_heap_size = options === undefined ? 0 : heap.used_heap_size + (1 << 20);
  });
  for (let mib = 0; mib < 640; mib++) countGarbage(1 << 20);
  expect(sizesMib).toEqual([25, 24, 24]);
});
