/** A tenant's local folder, which is also the model of its container. The number and sizes of its files are steady. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Prng } from '../../../../src/base/index.ts';
import { stampedBytes } from '../../lifecycle/content.ts';

export const SHARED = 'shared';
const IMAGES = 3;
const IMAGE_BYTES = 1 << 20;
/** Above 1 MiB, `sync` sends a hashmap and the missing blocks. */
const DRAFT = { name: 'private/draft.raw', bytes: 2 << 20, changeBytes: 64 << 10 };
const NOTES = 4;
const NOTE_BYTES = 2048;

export interface DeletedFile {
  readonly name: string;
  readonly bytes: Uint8Array;
}

export class Folder {
  readonly path: string;
  readonly files = new Map<string, Uint8Array>();
  /** Oldest first. */
  readonly images: { readonly name: string; readonly stamp: number }[] = [];
  private readonly notes: string[] = [];
  private readonly prng: Prng;
  private readonly nextStamp: () => number;

  constructor(path: string, prng: Prng, nextStamp: () => number) {
    this.path = path;
    this.prng = prng;
    this.nextStamp = nextStamp;
    while (this.images.length < IMAGES) this.addImage();
    while (this.notes.length < NOTES) this.addNote(this.newBytes(NOTE_BYTES));
    this.write(DRAFT.name, this.newBytes(DRAFT.bytes));
  }

  /** Replaces the oldest image, edits the draft, renames one note and overwrites another. Returns that image. */
  change(): DeletedFile {
    const { name } = this.images.shift()!;
    const bytes = this.remove(name);
    this.addImage();
    const draft = this.files.get(DRAFT.name)!;
    draft.set(this.newBytes(DRAFT.changeBytes), this.prng.below(DRAFT.bytes - DRAFT.changeBytes));
    this.write(DRAFT.name, draft);
    this.addNote(this.remove(this.notes.shift()!));
    this.write(this.notes[this.prng.below(NOTES - 1)]!, this.newBytes(NOTE_BYTES));
    return { name, bytes };
  }

  private addImage(): void {
    const stamp = this.nextStamp();
    const name = `${SHARED}/image-${stamp}.raw`;
    this.images.push({ name, stamp });
    this.write(name, this.newBytes(IMAGE_BYTES, stamp));
  }

  private addNote(bytes: Uint8Array): void {
    const name = `private/note-${this.nextStamp()}`;
    this.notes.push(name);
    this.write(name, bytes);
  }

  private newBytes(length: number, stamp = this.nextStamp()): Uint8Array {
    return stampedBytes({ offset: 0, length }, stamp);
  }

  private write(name: string, bytes: Uint8Array): void {
    const path = join(this.path, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, bytes);
    this.files.set(name, bytes);
  }

  private remove(name: string): Uint8Array {
    const bytes = this.files.get(name)!;
    rmSync(join(this.path, name));
    this.files.delete(name);
    return bytes;
  }
}
