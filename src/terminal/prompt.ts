/** Reads values from a terminal, with prompts, or as the lines of standard input. */
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';

const MAX_INPUT_BYTES = 16 << 10;

/** Resolves to an empty text at the end of the input. A secret is not echoed. */
export type Prompt = (label: string, options?: { isSecret: boolean }) => Promise<string>;

export async function withPrompts<Result>(work: (prompt: Prompt) => Promise<Result>): Promise<Result> {
  const { stdin: input, stderr } = process;
  const terminal = input.isTTY === true;
  let echoes = false;
  const output = new Writable({
    write(chunk, _, done) {
      if (echoes) stderr.write(chunk);
      done();
    },
  });
  const reader = createInterface({ input, output, terminal, historySize: 0 });
  // Pasted text may continue with the secret before its prompt appears.
  reader.on('line', () => {
    echoes = false;
  });
  // In raw mode, the terminal sends no signal for Ctrl-C.
  reader.on('SIGINT', () => {
    stderr.write('\n');
    process.kill(process.pid, 'SIGINT');
  });
  let bytes = 0;
  input.on('data', (chunk) => {
    bytes += chunk.length;
    if (bytes > MAX_INPUT_BYTES) reader.close();
  });
  const lines = reader[Symbol.asyncIterator]();
  try {
    return await work(async (label, { isSecret } = { isSecret: false }) => {
      echoes = terminal && !isSecret;
      reader.setPrompt(`${label}: `);
      if (terminal) stderr.write(reader.getPrompt());
      const { value = '', done } = await lines.next();
      if (terminal && (isSecret || done)) stderr.write('\n');
      return value.trim();
    });
  } finally {
    reader.close();
    // A pipe that stays open would keep the process alive.
    input.destroy();
  }
}
