/**
 * The installed libpmix, through koffi. The layouts and numbers are those of the PMIx Standard's
 * ABI on 64-bit Linux, which all releases since 3 share.
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { isAbsolute, join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';

type Koffi = typeof import('koffi');
/** A native address as koffi represents it. */
export type Pointer = bigint | null;

/** `succeeded` is PMIX_OPERATION_SUCCEEDED: the call has completed at once, without a callback. */
export const statuses = { success: 0, notFound: -46, notSupported: -47, succeeded: -157 } as const;
export const WILDCARD_RANK = 0xffff_fffe;

const FILE = 'libpmix.so.2';
const POINTER_BYTES = 8;
/** pmix_proc_t: a namespace and a rank. */
const PROC = { bytes: 260, rank: 256 };
/** pmix_info_t: a key, flags, and a value with its type. */
const INFO = { bytes: 552, type: 520, value: 528 };
/** The number of each pmix_data_type_t, and its C type. */
const VALUE_TYPES = {
  bool: [1, 'bool'],
  string: [3, 'void *'],
  uint32: [14, 'uint32_t'],
  rank: [40, 'uint32_t'],
} as const;
export type Info = readonly [
  key: string,
  type: keyof typeof VALUE_TYPES,
  value: string | number | boolean,
];

const [POINTER, INT, SIZE] = ['void *', 'int', 'size_t'];
/** Each callback's position in pmix_server_module_t, and its parameters before `cbfunc, cbdata`. */
const CALLBACKS = {
  finalized: [1, [POINTER, POINTER]],
  abort: [2, [POINTER, POINTER, INT, POINTER, POINTER, SIZE]],
  fence: [3, [POINTER, SIZE, POINTER, SIZE, POINTER, SIZE]],
  fetch: [4, [POINTER, POINTER, SIZE]],
  jobControl: [19, [POINTER, POINTER, SIZE, POINTER, SIZE]],
} as const;
/** More than any release has. */
const MODULE_ENTRIES = 64;
export type Callbacks = Record<keyof typeof CALLBACKS, (...parameters: never[]) => number>;

export type Library = ReturnType<typeof loadLibrary>;

/** Throws UNAVAILABLE, which names the remedies. */
export function loadLibrary(env: NodeJS.ProcessEnv) {
  const koffi = requireInstalled<Koffi>('the npm package koffi', 'npm install koffi', () =>
    createRequire(import.meta.url)('koffi'),
  );
  const pmix = requireInstalled('libpmix', 'libpmix2 on Debian, pmix elsewhere', () =>
    // Global, because the plug-ins of some builds take their symbols from the library.
    koffi.load(findLibrary(env), { global: true }),
  );
  const libc = koffi.load(null);
  const allocate = libc.func('void *calloc(size_t, size_t)') as (n: number, size: number) => bigint;
  const copy = libc.func('void *memcpy(void *, const void *, size_t)');
  const toNative = (bytes: Buffer): bigint =>
    copy(allocate(bytes.length + 1, 1), bytes, bytes.length);
  const done = koffi.proto('void', [INT, POINTER]);
  const doneWithData = koffi.proto('void', [INT, POINTER, SIZE, POINTER, POINTER, POINTER]);
  const dataHandler = koffi.pointer(koffi.proto('void', [INT, POINTER, SIZE, POINTER]));
  return {
    getVersion: pmix.func('const char *PMIx_Get_version()') as () => string,
    describe: pmix.func('const char *PMIx_Error_string(int)') as (status: number) => string,
    init: pmix.func('int PMIx_server_init(void *, void *, size_t)'),
    finalize: pmix.func('int PMIx_server_finalize()'),
    registerNamespace: pmix.func(
      'int PMIx_server_register_nspace(const char *, int, void *, size_t, void *, void *)',
    ),
    registerClient: pmix.func(
      'int PMIx_server_register_client(void *, uint32_t, uint32_t, void *, void *, void *)',
    ),
    setupFork: pmix.func('int PMIx_server_setup_fork(void *, _Inout_ void **)'),
    requestData: pmix.func('int PMIx_server_dmodex_request(void *, void *, void *)'),

    buildModule(callbacks: Callbacks): Pointer {
      const module = allocate(MODULE_ENTRIES, POINTER_BYTES);
      for (const [name, [position, parameters]] of Object.entries(CALLBACKS)) {
        const type = koffi.pointer(koffi.proto(INT, [...parameters, POINTER, POINTER]));
        const callback = koffi.register(callbacks[name as keyof Callbacks], type);
        koffi.encode(module, position * POINTER_BYTES, POINTER, callback);
      }
      return module;
    },
    /** Returns the array, which is never freed, and its length. */
    buildInfos(infos: readonly Info[]): [Pointer, number] {
      const array = allocate(infos.length, INFO.bytes);
      for (const [index, [key, type, value]] of infos.entries()) {
        const entry = array + BigInt(index * INFO.bytes);
        const [number, nativeType] = VALUE_TYPES[type];
        const native = typeof value === 'string' ? toNative(Buffer.from(value)) : value;
        copy(entry, Buffer.from(key), key.length);
        koffi.encode(entry, INFO.type, 'uint16_t', number);
        koffi.encode(entry, INFO.value, nativeType, native);
      }
      return [array, infos.length];
    },
    buildProc(namespace: string, rank: number): Buffer {
      const proc = Buffer.alloc(PROC.bytes);
      proc.write(namespace);
      proc.set(new Uint8Array(Uint32Array.of(rank).buffer), PROC.rank);
      return proc;
    },
    readProc(procs: Pointer, index = 0): { namespace: string; rank: number } {
      const proc = procs! + BigInt(index * PROC.bytes);
      const rank = koffi.decode(proc, PROC.rank, 'uint32_t');
      return { namespace: koffi.decode.string(proc), rank };
    },
    readBytes(pointer: Pointer, length: number): Buffer {
      const bytes = Buffer.alloc(length);
      if (length > 0) copy(bytes, pointer, length);
      return bytes;
    },
    /** Reads an array of strings that ends with NULL. */
    readStrings(array: Pointer): string[] {
      const strings: string[] = [];
      for (;;) {
        const next = koffi.decode(array, strings.length * POINTER_BYTES, 'const char *');
        if (next === null) return strings;
        strings.push(next);
      }
    },
    /** Returns a pmix_dmodex_response_fn_t. */
    registerDataHandler: (
      handler: (status: number, data: Pointer, length: number, context: Pointer) => void,
    ) => koffi.register(handler, dataHandler),
    /** Calls a pmix_op_cbfunc_t. */
    complete(callback: Pointer, context: Pointer): void {
      koffi.call(callback, done, statuses.success, context);
    },
    /** Calls a pmix_modex_cbfunc_t. The library reads the data later, and then frees it. */
    completeWithData(callback: Pointer, context: Pointer, bytes: Buffer | undefined): void {
      const status = bytes === undefined ? statuses.notFound : statuses.success;
      const data = bytes?.length ? toNative(bytes) : null;
      const release = libc.symbol('free');
      koffi.call(callback, doneWithData, status, data, bytes?.length ?? 0, context, release, data);
    },
  };
}

/** conda and PyPI install Open MPI with a libpmix of its own, which the dynamic loader does not see. */
function findLibrary({ PATH = '', LD_LIBRARY_PATH = '' }: NodeJS.ProcessEnv): string {
  const prefixes = PATH.split(':').flatMap((bin) => [`${bin}/../lib`, `${bin}/../lib/openmpi`]);
  const directories = [...LD_LIBRARY_PATH.split(':'), ...prefixes].filter(isAbsolute);
  return directories.map((directory) => join(directory, FILE)).find(existsSync) ?? FILE;
}

function requireInstalled<Value>(name: string, remedy: string, load: () => Value): Value {
  try {
    return load();
  } catch (cause) {
    throw new MesozooError(
      'UNAVAILABLE',
      `${name} cannot be loaded (${(cause as Error).message.split('\n')[0]}): install it (${remedy}), or start the program with mpirun inside a job`,
      { cause },
    );
  }
}
