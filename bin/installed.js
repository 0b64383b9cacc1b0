/**
 * Lets Node run the sources of an installed package. It strips no types below a folder `node_modules`, which is to keep
 * libraries from being published as TypeScript; this is a program that brings the Node it runs on. Node goes by how a
 * module's URL is spelled, so the sources get theirs spelled otherwise: `%5F` is an underscore, and the file is the
 * same.
 */
import { registerHooks } from 'node:module';

const sources = new URL('../src/', import.meta.url).href;
const respelled = sources.replaceAll('/node_modules/', '/node%5Fmodules/');

registerHooks({
  resolve(specifier, context, nextResolve) {
    const found = nextResolve(specifier, context);
    return found.url.startsWith(sources) ? { ...found, url: respelled + found.url.slice(sources.length) } : found;
  },
});

// The processes that this one starts need it as well.
const option = `--import=${import.meta.url}`;
const options = process.env.NODE_OPTIONS ?? '';
if (!options.includes(option)) process.env.NODE_OPTIONS = `${options} ${option}`.trim();
