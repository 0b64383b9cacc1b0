/** The directory from which dpkg-deb makes the package. File modes do not depend on those in the checkout. */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';

export class PackageTree {
  readonly directory: string;
  private readonly checksums = new Map<string, string>();
  private kibibytes = 0;

  constructor(directory: string) {
    this.directory = directory;
  }

  get installedKibibytes(): number {
    return this.kibibytes;
  }

  /** The content of DEBIAN/md5sums, for `dpkg --verify`. */
  get md5sums(): string {
    return [...this.checksums].map(([path, checksum]) => `${checksum}  ${path}\n`).join('');
  }

  /** Compresses the content if the path ends in `.gz`. */
  write(path: string, content: string | Uint8Array, mode = 0o644): void {
    const bytes = path.endsWith('.gz') ? gzipSync(content, { level: 9 }) : Buffer.from(content);
    writeFileSync(this.prepare(path), bytes, { mode });
    if (path.startsWith('DEBIAN/')) return;
    this.checksums.set(path, createHash('md5').update(bytes).digest('hex'));
    this.kibibytes += Math.ceil(bytes.length / 1024);
  }

  copy(path: string, source: string, mode?: number): void {
    this.write(path, readFileSync(source), mode);
  }

  link(path: string, target: string): void {
    symlinkSync(target, this.prepare(path));
  }

  makeDirectory(path: string): void {
    mkdirSync(join(this.directory, path), { recursive: true });
  }

  private prepare(path: string): string {
    this.makeDirectory(dirname(path));
    return join(this.directory, path);
  }
}
