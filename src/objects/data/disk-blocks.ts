/** Writes a disk sequentially as blocks. Blocks that only `zero` has covered are not stored. */
import type { Generation } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import type { DiskLayout } from '../calls.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';

export class DiskBlocks {
  private readonly blockStore: Pick<BlockStore, 'writeBlock'>;
  private readonly generation: Generation;
  private readonly className: string | undefined;
  private readonly block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  private readonly written: { readonly generation: Generation; readonly first: number; count: number }[] = [];
  /** The size of the disk so far. */
  private size = 0;
  /** The bytes written to the current block. The rest of it reads as zeros. */
  private filled = 0;

  constructor(blockStore: Pick<BlockStore, 'writeBlock'>, generation: Generation, className?: string) {
    this.className = className;
    this.blockStore = blockStore;
    this.generation = generation;
  }

  /** Appends data. */
  async write(data: Uint8Array): Promise<void> {
    for (let at = 0; at < data.byteLength; ) {
      const place = this.size % BLOCK_BYTES;
      const piece = data.subarray(at, at + BLOCK_BYTES - place);
      this.block.fill(0, this.filled, place);
      this.block.set(piece, place);
      at += piece.byteLength;
      this.size += piece.byteLength;
      this.filled = place + piece.byteLength;
      if (this.filled === BLOCK_BYTES) await this.store();
    }
  }

  /** Appends `length` zeros. */
  async zero(length: number): Promise<void> {
    const end = this.size + length;
    if (this.filled > 0 && Math.floor(end / BLOCK_BYTES) > Math.floor(this.size / BLOCK_BYTES)) await this.store();
    this.size = end;
  }

  async finish(): Promise<DiskLayout> {
    if (this.filled > 0) await this.store();
    return { size: this.size, blockBytes: BLOCK_BYTES, blocks: this.written };
  }

  private async store(): Promise<void> {
    const index = Math.ceil(this.size / BLOCK_BYTES) - 1;
    await this.blockStore.writeBlock(this.generation, index, this.block.subarray(0, this.filled), this.className);
    const last = this.written.at(-1);
    if (last !== undefined && last.first + last.count === index) last.count++;
    else this.written.push({ generation: this.generation, first: index, count: 1 });
    this.filled = 0;
  }
}
