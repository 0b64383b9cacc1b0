import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import { MemoryFiles, SteppedProcess } from '../../../chaos/fixtures/memory-target.ts';
import { createTargetFile, TARGET_FILE } from '../../../src/backup/target/target-file.ts';

it('never changes the target file, however the requests of its creators interleave', async () => {
  for (let seed = 0; seed < 200; seed++) {
    const memory = new MemoryFiles();
    const proposals = ['1', '2', '3'].map((digit) => ({ id: digit.repeat(16), isEncrypted: false }));
    const processes = proposals.map((each) => new SteppedProcess(memory, (target) => createTargetFile(target, each)));
    const contents = new Set<string>();
    for (const byte of hash('shake128', String(seed), { outputLength: 500, outputEncoding: 'buffer' })) {
      if (!processes[byte % 3]!.isDone) await processes[byte % 3]!.advance(1);
      if (memory.files.has(TARGET_FILE)) contents.add(String(memory.files.get(TARGET_FILE)));
    }
    expect(contents.size, `seed ${seed}`).toBe(1);
    expect([...memory.files.keys()]).toEqual([TARGET_FILE]);
  }
});
