// The parts of Node.js that the client uses, so that the check does not need @types/node.
declare module 'node:buffer' {
  export const Buffer: { alloc(size: number): Uint8Array; from(bytes: Uint8Array): Uint8Array; concat(chunks: Uint8Array[]): Uint8Array };
}
declare module 'node:crypto' {
  export function randomUUID(): string;
}
declare module 'node:fs' {
  export function readFileSync(path: string, encoding: 'utf8'): string;
  export function readSync(fd: number, buffer: Uint8Array, offset: number, length: number, position: null): number;
}
declare module 'node:http' {
  export class Agent {
    constructor(options: object);
  }
  export function request(options: object, callback: (response: unknown) => void): any;
}
declare module 'node:perf_hooks' {
  export const performance: { now(): number };
}
declare module 'node:process' {
  export const env: Record<string, string | undefined>;
  export function emitWarning(message: string, type: string): void;
  export const pid: number;
}
declare module 'node:timers' {
  export function setTimeout(callback: () => void, ms: number): object;
  export function clearTimeout(timer: object): void;
  export function setImmediate(callback: () => void): object;
}
declare module 'node:util' {
  export function inspect(value: unknown, options?: { depth: number }): string;
}
declare module 'node:util/types' {
  export function isGeneratorFunction(value: unknown): boolean;
  export function isGeneratorObject(value: unknown): boolean;
}
