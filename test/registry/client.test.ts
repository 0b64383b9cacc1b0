import { globSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { ArchipelagoError } from '../../src/base/index.ts';
import { type Proposer, propose } from '../../src/registry/client.ts';
import { ENDINGS } from '../../src/registry/messages.ts';
import { Registry } from '../../src/registry/registry.ts';
import { creation, id } from './harness.ts';

/** A single-node log that applies each proposal immediately. */
function logOf(registry: Registry): Proposer<{ timeoutMs: number }> & { options: unknown[] } {
  const options: unknown[] = [];
  return {
    options,
    propose: async (command, ...rest) => {
      options.push(...rest);
      return registry.apply(command, options.length + 1, 1).result;
    },
  };
}

describe('propose', () => {
  it('resolves with the value of the command', async () => {
    const log = logOf(new Registry());
    expect(await propose(log, creation('disk'), { timeoutMs: 5 })).toMatchObject({ id: 1, name: 'disk' });
    // The result type of each command is inferred.
    const name: string = (await propose(log, { type: 'rename', id: id(1), name: 'disc' })).name;
    expect(name).toBe('disc');
    expect(log.options).toEqual([{ timeoutMs: 5 }]);
  });

  it('rejects with the error result, including its hint', async () => {
    const log = logOf(new Registry());
    await propose(log, creation('disk'));
    const refused = await propose(log, creation('disk')).catch((error: unknown) => error);
    expect(refused).toBeInstanceOf(ArchipelagoError);
    expect(refused).toMatchObject({ code: 'exists', exitStatus: 4, hint: expect.stringContaining('another name') });
  });

  it('rewords the text of a released result, and leaves the name in it unchanged', async () => {
    const log = logOf(new Registry());
    for (const level of [2, 3]) await propose(log, { type: 'raiseLevel', level });
    await expect(propose(log, creation('id:7'))).rejects.toMatchObject({
      message: expect.stringMatching(/^the name .id:7. is reserved for the volume with that id$/),
    });
  });

  it('rewords only texts that a command produces', () => {
    const commands = globSync('src/registry/**/*.ts', { exclude: ['**/messages.ts', '**/leases/**'] }).map((file) =>
      readFileSync(file),
    );
    expect(ENDINGS.filter(([released]) => !commands.some((source) => source.includes(released)))).toEqual([]);
  });

  it('propagates errors that occur before the command is applied', async () => {
    const cut = new ArchipelagoError('timeout', 'no answer');
    await expect(propose({ propose: () => Promise.reject(cut) }, creation('disk'))).rejects.toBe(cut);
  });

  it('does not propose a command that cannot be decoded', async () => {
    let proposed = 0;
    const log: Proposer = {
      propose: async () => {
        proposed++;
        return new Uint8Array();
      },
    };
    await expect(propose(log, creation('disk', { sizeBytes: Number.NaN }))).rejects.toMatchObject({
      code: 'invalid-argument',
    });
    expect(proposed).toBe(0);
  });
});
