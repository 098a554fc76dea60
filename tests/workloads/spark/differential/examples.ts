/** The example programs that ship with pyspark, and what they need to run. */
import { globSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ensureVirtualenv } from '#tests/support/python.ts';
import { SPARK_3_PYTHON } from '../distribution.ts';

/** An example belongs to the group of its top directory. Those without one are in `core`. */
export const settingsByGroup = {
  // Otherwise each of transitive_closure.py's joins multiplies its partitions.
  core: ['spark.default.parallelism=3'],
  sql: ['spark.sql.catalogImplementation=hive'],
  streaming: [],
  ml: [],
  // The lineage of the ALS examples overflows an executor's default stack, on both managers.
  mllib: ['spark.executor.extraJavaOptions=-Xss16m'],
} satisfies Record<string, string[]>;
export type Group = keyof typeof settingsByGroup;

const OMITTED = [
  /__init__/,
  // These need Kafka, a server that sends text, or a database server.
  /kafka|network|sessionization|^sql\/(datasource|jdbc)/,
  // These need the jar of Spark's examples, which pyspark does not include.
  /_inputformat/,
];

/** These use random numbers that cannot be seeded from outside, or their output depends on time. */
const VARYING = [
  /^(pi|status_api_demo)\.py|streaming|^ml\/dataframe_example/,
  /^mllib\/(gaussian_mixture_example|k_?means|latent|random_rdd|ranking|recommendation|word2vec)/,
];

const argumentsByExample: Readonly<Record<string, string>> = {
  'als.py': '10 20 3 2',
  'kmeans.py': 'data/mllib/kmeans_data.txt 2 0.1',
  'logistic_regression.py': 'points.txt 2',
  'pagerank.py': 'data/mllib/pagerank_data.txt 2',
  'sort.py': 'numbers.txt',
  'wordcount.py': 'words.txt',
  'mllib/gaussian_mixture_model.py': 'data/mllib/kmeans_data.txt 2 --seed 1 --maxIterations 3',
  'mllib/kmeans.py': 'data/mllib/kmeans_data.txt 2',
  'mllib/logistic_regression.py': 'points.txt 2',
  'mllib/streaming_linear_regression_example.py': 'watched watched',
  'mllib/word2vec.py': 'words.txt',
  'streaming/hdfs_wordcount.py': 'watched',
};

/** pyspark includes the directory `data`, but not `resources`. */
const inputs = {
  'examples/src/main/resources/kv1.txt': '3\x01three\n20\x01twenty\n',
  'examples/src/main/resources/people.json': '{"name":"Ada"}\n{"name":"Bo","age":19}\n',
  'examples/src/main/resources/people.txt': 'Ada, 30\nBo, 19\n',
  'labeled.txt': '(1.0,[1.0,2.0,3.0])\n',
  'numbers.txt': '3\n1\n2\n',
  'points.txt': '1 1 2 3 4 5 6 7 8 9 10\n-1 9 8 7 6 5 4 3 2 1 0\n',
  'words.txt': 'china trades tea for silver\n'.repeat(10),
};

/** Returns the path of a Python with the libraries that the examples import. */
export async function ensureExamplesPython(): Promise<string> {
  const requirements = join(import.meta.dirname, 'requirements.txt');
  return join(await ensureVirtualenv('spark-examples', requirements, SPARK_3_PYTHON), 'python');
}

export function listExamples(sparkHome: string, group: Group) {
  const cwd = join(sparkHome, 'examples/src/main/python');
  return globSync(group === 'core' ? '*.py' : `${group}/**/*.py`, { cwd })
    .filter((name) => !OMITTED.some((pattern) => pattern.test(name)))
    .sort()
    .map((name) => ({
      name,
      command: [join(cwd, name), ...(argumentsByExample[name]?.split(' ') ?? [])],
      isVarying: VARYING.some((pattern) => pattern.test(name)),
    }));
}

/** Makes `directory` look like the root of a distribution of Spark, where the examples expect to run. */
export function writeInputs(sparkHome: string, directory: string): void {
  symlinkSync(join(sparkHome, 'data'), join(directory, 'data'));
  mkdirSync(join(directory, 'watched'));
  for (const [path, text] of Object.entries(inputs)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
}

/**
 * Returns the lines without the ids and addresses of objects, and without the digits that depend on
 * the order of a sum. They are sorted, because the rows of a shuffle have no defined order.
 */
export function normalizeOutput(name: string, output: string): string[] {
  const lines = output
    .replace(/_[0-9a-f]{12}\b|0x[0-9a-f]{8,}/g, '')
    .replace(/\d+\.\d{7,}/g, (digits) => Number(digits).toPrecision(6))
    .split('\n');
  return name === 'sort.py' ? lines : lines.sort();
}
