# Each worker counts by itself. A connection stays with its worker.
count = 0
run ->(request) { [200, {}, [request['PATH_INFO'] == '/' ? (count += 1).to_s : 'here']] }
