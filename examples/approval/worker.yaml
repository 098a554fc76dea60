name: orders
source: .
functions: [steps.ts, order.ts]
